-- Lists the migrations after which older versions cannot run on the tables. A migration that removes or changes
-- something that the previous version uses adds itself here. One that only adds to the schema does not.
CREATE TABLE incompatible_migrations (
  -- The migration's file name, without the extension.
  name    text PRIMARY KEY,
  -- The first version that includes the migration.
  version text NOT NULL
);

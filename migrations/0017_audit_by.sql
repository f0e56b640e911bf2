-- The audit trail includes plans and moves, and must distinguish an operator's actions from automatic ones.

-- The API request or broker that requested the change, or null if there is no requester.
ALTER TABLE audit_events ADD COLUMN asked_by text;

"""
The worker command. Its supervisor runs a `Worker` for each handler, and so holds every lease. Each child
process runs one call at a time, so a crash, a kill or a held GIL affects only that call.

They exchange tuples over a pipe, which begin with these names:

    to the child:       call, stop, cancel, expire, extended, exit
    to the supervisor:  ready, sessions, began, watch, progress, extend, settle, stack, ended
"""

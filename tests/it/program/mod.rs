//! Tests of the command line, the listeners and the start of a member.

/// Tests of command-line validation, startup errors and exit codes.
mod command_line;

/// Tests that start members with flags, environment variables and configuration files written for etcd.
mod etcd_configuration;

/// Tests of listen URLs: Unix sockets, shared ports, wildcard addresses and socket options.
mod listeners;
mod new_store;

/// Test of the readiness and shutdown notifications to systemd.
mod systemd;

/// Tests of members that start with a missing or inconsistent data directory.
mod first_start;

/// Tests of requests that arrive while a member restarts or joins.
mod startup;

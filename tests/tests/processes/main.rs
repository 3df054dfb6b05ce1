//! Real `kvorum` processes on loopback: what a user meets.
//!
//! The binary is `KVORUM_BIN`, else the everyday build. `make process-test` runs the tests side by side.
//!
//! A test waits for a condition, for at most `PATIENCE`, and prints its timings. If it has to race one of the server's
//! own timers, its name ends in `_on_a_quiet_machine` and its comment names the timer. Such a test runs alone.

mod first_start;
mod one_node;
mod one_order;
mod one_redis;
mod one_server;
mod operators;
mod operators_day;
mod starts;
mod stops;

mod atomicity;
mod blocking;
mod can_stop;
mod collections;
mod commands;
mod functions;
mod heat;
mod journals;
mod keyspaces;
mod long_work;
mod node_commands;
mod patterns;
mod pipelines;
mod pubsub;
mod random_choices;
mod reads;
mod replies;
mod rolling_subscribers;
mod shared_steps;
mod strong;
mod transactions;
mod users;
mod wait;
mod walks;
mod watching;

mod backlogs;
mod bad_input;
mod batches;
mod beyond_memory;
mod changes;
mod client_memory;
mod cluster_clients;
mod cluster_port;
mod connections;
mod cut_clients;
mod large_siblings;
mod large_values;
mod queues;
mod recipes;
mod sentinel;
mod stock_clients;
mod stream_backlogs;

mod access;
mod admin_port;
mod admission;
mod audit;
mod caches;
mod certificates;
mod changed_settings;
mod console;
mod info;
mod metrics;
mod monitor;
mod overview;
mod page;
mod random_eviction;

mod backup;
mod bitmaps;
mod collection_tools;
mod command_line;
mod existing_keys;
mod field_expiry;
mod flush;
mod following;
mod from_redis;
mod ignored_flags;
mod import;
mod interrupted_backups;
mod omissions;
mod redis_files;
mod restored_users;
mod scheduled_backups;
mod settings;

mod consumer_groups;
mod copies;
mod failed_joins;
mod joining;
mod large_database;
mod leaving;
mod member_plans;
mod new_addresses;
mod placement;
mod sharding;
mod sharding_under_load;
mod unattended;
mod unnamed_keys;
mod upgrade;
mod zones;

mod any_folder;
mod clocks;
mod failures;
mod fixtures;
mod full_disk;
mod import_sources;
mod incomplete_backups;
mod last_copies;
mod launcher;
mod lost_disks;
mod moves;
mod moving_in;
mod moving_out;
mod network;
mod shortages;
mod stalls;

mod alerts;
mod demo;
mod deployment;
mod problems;
mod released_binary;
mod supervision;
mod three_hosts;

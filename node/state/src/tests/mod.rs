//! Tests of the state machine. Examples run at the latest feature level, apart from those in `old_rules`.

use bytes::Bytes;

use crate::State;
use crate::commands::{
    Action, Claim, Claimed, Command, Created, Entry, Extend, Lease, Outcome, SettingsChange,
    Settle, SettleAction, Target, TaskAction,
};
use crate::data::Loader;
use crate::legacy::LegacyCreate;
use crate::model::{
    CreateTasks, DelayTime, LeaseTime, Limits, LogPosition, Name, NamespaceId, NewTask, QueueId,
    Rejection, Seq, TaskId, Token, UniqueKey, WallTime,
};
use crate::testing::*;

mod access;
mod business;
mod cancels;
mod capacity;
mod claims;
mod clocks;
mod combinations;
mod costs;
mod creates;
mod details;
mod errors;
mod golden;
mod guarded_actions;
mod history;
mod ids;
mod incarnations;
mod isolation;
mod links;
mod lost_payloads;
mod members;
mod model;
mod namespaces;
mod old_rules;
mod queues;
mod reads;
mod recorded;
mod records;
mod restarts;
mod retries;
mod rows;
mod schedules;
mod search;
mod settles;
mod split;
mod takeover;
mod transitions;
mod unhandled;
mod unique_keys;
mod workflow_status;
mod workflows;

//! Tests of the rules.

use bytes::Bytes;

use super::command::{
    Act, Action, Claim, Claimed, Command, Create, CreateTasks, Created, Entry, Extend, Lease,
    NewTask, Outcome, Rejection, RulesChange, Settle, SettleAction, Target, Unique,
};
use super::id::{Name, TaskId, Token};
use super::{At, Bounds, State};
use crate::clocks::{DelayTime, LeaseTime, WallTime};
use crate::load::Loader;
use crate::numbers::{NamespaceId, QueueId, Seq};
use crate::old::answers::TaskView;
use crate::testing::*;

mod cancels;
mod claims;
mod clocks;
mod combinations;
mod creates;
mod details;
mod errors;
mod golden;
mod ids;
mod members;
mod model;
mod names;
mod queues;
mod reads;
mod recorded;
mod records;
mod rewrites;
mod rows;
mod runs;
mod schedules;
mod settles;
mod table;
mod ties;
mod uniques;

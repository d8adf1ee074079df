//! Tests of records and transactions.

use std::collections::BTreeSet;

use super::*;
use crate::commands::{
    Acquire, Add, Command, Condition, Effect, ExtendLease, HeldLease, Outcome, Put, Release,
    SettleTask, Write, WriteForecast, WriteResult,
};
use crate::model::{CreateEffect, Key, Rejection, TaskOptions, Token, WritePart, WriteRejection};
use crate::query::{Record, RecordChange};
use crate::testing::records::*;

mod capacity;
mod changes;
mod encodings;
mod incarnations;
pub mod leases;
mod model;
mod properties;
mod time;
mod writes;

impl World {
    fn touched(&mut self) -> Vec<String> {
        let touched: BTreeSet<(Name, Key)> = self.state.take_changed_records();
        touched
            .into_iter()
            .map(|(_, key)| key.to_string())
            .collect()
    }
}

pub fn rejected_at(at: WritePart, rejection: Rejection) -> TransactionResult {
    Err(WriteRejection {
        at: Some(at),
        rejection,
    })
}

//! The people and programs around a store: producers, workers that fail and crash, and operators who tidy up.

use bytes::Bytes;
use taskstore_proto::v1::{self, WorkflowStatus};

use super::orders::{Broken, Order, Promise, ROLES, Role, SHAPES, Step, require};
use crate::commands::{Action, Command, Effect, Outcome, SettleAction, Target, TaskFilter};
use crate::model::{CreateEffect, Feature, Level, Limits, Rejection, TaskState, Token};
use crate::query::{Selection, WorkflowQuery};
use crate::testing::random::Choices;
use crate::testing::*;

const ORDERS_MAX: usize = 3;
const DAY_MS: u64 = 86_400_000;

struct Attempt {
    order: usize,
    step: usize,
    token: Token,
    is_calling: bool,
    /// It renews its lease. One that has lost the connection may still settle late.
    is_connected: bool,
}

pub struct Shop {
    world: World,
    orders: Vec<Order>,
    attempts: Vec<Attempt>,
    is_verbose: bool,
}

fn queue(role: Role) -> String {
    format!("{role:?}")
}

impl Shop {
    pub fn open(level: Level, choices: &Choices, is_verbose: bool) -> Shop {
        let limits = Limits {
            finished_rows_max: choices.one_of(&[1, 1_000]),
            tick_items_max: choices.one_of(&[4, 1_000, 1_000]),
            ..Limits::default()
        };
        let mut world = World::at_level(level, limits);
        world.one(budgets(1 << 30, 1 << 30));
        let settings = v1::QueueSettings {
            max_lease_expirations: choices.one_of(&[1, 2]),
            ..Default::default()
        };
        world.apply(
            ROLES
                .map(|it| Command::ConfigureQueue(configure_of(&queue(it), settings)))
                .into(),
        );
        let mut shop = Shop {
            world,
            orders: Vec::new(),
            attempts: Vec::new(),
            is_verbose,
        };
        shop.place(choices).expect("nothing has run");
        shop
    }

    pub fn event(&mut self, choices: &Choices) -> Result<(), Broken> {
        type Event = fn(&mut Shop, &Choices) -> Result<(), Broken>;
        let events: [(usize, Event); 7] = [
            (1, Shop::place),
            (8, |shop, choices| {
                shop.claim(choices.one_of(&[1, 1, 3])).map(drop)
            }),
            (12, Shop::work),
            (2, Shop::crash),
            (3, Shop::wait),
            (6, Shop::operate),
            (1, Shop::replace),
        ];
        choices.weighted(&events)(self, choices)?;
        self.read_statuses();
        Ok(())
    }

    /// Lets all work succeed, retries what is stuck, and waits until the store has let go of everything.
    pub fn close(mut self, choices: &Choices) -> Result<(), Broken> {
        self.finish_work()?;
        self.live_orders().try_for_each(Order::check_end)?;
        for at in 0..self.orders.len() {
            let last = self.orders[at].steps[0].id.clone();
            // The status is the last one that could be read.
            let is_stuck =
                self.orders[at].status == WorkflowStatus::Stuck && self.world.get(&last).is_some();
            if is_stuck && !self.orders[at].is_erased && choices.coin() {
                self.send(Command::Act(action_of(
                    Target::Workflow(id(&last)),
                    Action::Run,
                )));
                self.orders[at].retry(0);
                self.finish_work()?;
                require(
                    self.orders[at].status != WorkflowStatus::Stuck,
                    Promise::Status,
                    &last,
                    "stays stuck",
                )?;
            }
        }
        self.live_orders().try_for_each(Order::check_end)?;
        self.world.check();
        (0..30).for_each(|_| self.world.pass(5 * DAY_MS));
        require(
            self.world.state.task_rows() == 0,
            Promise::Status,
            "a step",
            "is kept for ever",
        )
    }

    fn live_orders(&self) -> impl Iterator<Item = &Order> {
        self.orders.iter().filter(|it| !it.is_erased)
    }

    fn finish_work(&mut self) -> Result<(), Broken> {
        self.attempts.retain(|it| it.is_connected);
        let mut idle_rounds = 0;
        while idle_rounds < 3 {
            while let Some(at) = self.attempts.len().checked_sub(1) {
                self.land(at)?;
                self.settle(at, complete())?;
            }
            self.read_statuses();
            idle_rounds += 1;
            match self.claim(9)? {
                0 => self.world.pass(3_600_000),
                _ => idle_rounds = 0,
            }
        }
        Ok(())
    }

    fn send(&mut self, command: Command) -> Outcome {
        let shown = self.is_verbose.then(|| format!("{command:?}"));
        let outcome = self.world.one(command);
        shown.inspect(|it| println!("{} ms: {it}\n  {outcome:?}", self.world.lease_time_ms));
        outcome
    }

    fn place(&mut self, choices: &Choices) -> Result<(), Broken> {
        let (number, now_ms) = (self.orders.len(), self.world.wall_time_ms);
        if number == ORDERS_MAX {
            return Ok(());
        }
        let shape = choices.one_of(&SHAPES).iter().enumerate();
        let mut steps = Vec::from_iter(
            shape.map(|(at, it)| Step::new(format!("{number}-{at}-{:?}", it.0), *it)),
        );
        for step in steps.iter_mut().filter(|_| choices.percent(10)) {
            step.not_before_ms = now_ms + 60_000;
        }
        let id_of = |at: Option<usize>| at.map_or_else(String::new, |at| steps[at].id.clone());
        let effect = |step: &Step| {
            let fields = v1::NewTask {
                parent: id_of(step.parent),
                waits_with: id_of(step.waits_with),
                cleanup: step.is_cleanup(),
                always: step.role == Role::Report,
                needs_success: !step.is_cleanup() && step.role != Role::Report,
                not_before_ms: step.not_before_ms,
                expires_ms: u64::from(!step.is_cleanup() && choices.percent(15))
                    * (now_ms + 70_000),
                unique_key: step.id.clone(),
                labels: vec![number.to_string()],
                ..Default::default()
            };
            let (queue, new) = (name(&queue(step.role)), creation(&step.id, fields));
            Effect::CreateTask(CreateEffect { queue, new })
        };
        let write = records::write(
            &number.to_string(),
            Vec::new(),
            steps.iter().map(effect).collect(),
        );
        assert!(matches!(
            self.send(Command::Write(write)),
            Outcome::Written(Ok(_))
        ));
        self.orders.push(Order {
            steps,
            ..Order::default()
        });
        Ok(())
    }

    /// Returns how many tasks it got.
    fn claim(&mut self, max_tasks: u32) -> Result<usize, Broken> {
        let mut queues = ROLES.map(queue);
        queues.rotate_left(self.world.index as usize % ROLES.len());
        let claim = claim_of(
            &queues.each_ref().map(String::as_str),
            &self.world.index.to_string(),
            max_tasks,
        );
        let Outcome::Claimed(claimed) = self.send(Command::Claim(claim)) else {
            unreachable!("a claim has this outcome");
        };
        for one in &claimed {
            let Some((order, step)) = self.find(&one.task.id.to_text()) else {
                self.world
                    .settle(&one.task.id.to_text(), one.token, complete())
                    .expect("it runs");
                continue;
            };
            let known = &mut self.orders[order];
            known.start(step, self.world.wall_time_ms)?;
            for child in known
                .children(step)
                .map(|it| &known.steps[it])
                .filter(|it| it.has_completed)
            {
                let result = self.world.get(&child.id).map(|it| it.result);
                require(
                    result == Some(Bytes::from("fine")),
                    Promise::Results,
                    &child.id,
                    "has lost its result",
                )?;
            }
            self.attempts.push(Attempt {
                order,
                step,
                token: one.token,
                is_calling: true,
                is_connected: true,
            });
        }
        Ok(claimed.len())
    }

    fn find(&self, id: &str) -> Option<(usize, usize)> {
        let of_order = |(at, order): (usize, &Order)| {
            Some((at, order.steps.iter().position(|it| it.id == id)?))
        };
        self.orders.iter().enumerate().find_map(of_order)
    }

    fn work(&mut self, choices: &Choices) -> Result<(), Broken> {
        let Some(at) = choices.any(0..self.attempts.len()) else {
            return self.claim(1).map(drop);
        };
        let action = choices.weighted::<fn() -> _>(&[
            (12, complete),
            (4, discard),
            (2, fail),
            (1, || SettleAction::Release),
        ])();
        // A call may have had its effect although it has failed.
        if action == complete() || choices.coin() {
            self.land(at)?;
        }
        match action == complete() && choices.percent(15) {
            true => self.attempts[at].is_connected = false,
            false => self.settle(at, action)?,
        }
        Ok(())
    }

    fn step_of(&mut self, attempt: usize) -> &mut Step {
        let Attempt { order, step, .. } = self.attempts[attempt];
        &mut self.orders[order].steps[step]
    }

    fn land(&mut self, at: usize) -> Result<(), Broken> {
        let Attempt {
            order,
            step,
            is_calling,
            ..
        } = self.attempts[at];
        self.attempts[at].is_calling = false;
        if !is_calling || self.orders[order].is_erased {
            return Ok(());
        }
        if self.step_of(at).role == Role::Split {
            self.add_parts(order, step)?;
        }
        self.orders[order].land(step)
    }

    fn add_parts(&mut self, order: usize, split: usize) -> Result<(), Broken> {
        let steps = &self.orders[order].steps;
        let (id, parent) = (steps[split].id.clone(), steps[split].parent);
        let fields = v1::NewTask {
            parent: parent.map(|at| steps[at].id.clone()).unwrap_or_default(),
            labels: vec![order.to_string()],
            ..Default::default()
        };
        let parts = [1, 2].map(|part| format!("{id}-{part}"));
        let create = create_of(
            &queue(Role::Copy),
            parts
                .iter()
                .map(|it| creation(it, fields.clone()))
                .collect(),
        );
        let exist = |it: &Result<_, _>| matches!(it, Ok(_) | Err(Rejection::AlreadyEnded { .. }));
        let added = self.send(Command::CreateTasks(create));
        let is_added = matches!(added, Outcome::Created(results) if results.iter().all(exist));
        require(is_added, Promise::Results, &id, "cannot add its parts")?;
        if self.find(&parts[0]).is_none() {
            self.orders[order]
                .steps
                .extend(parts.map(|it| Step::new(it, (Role::Copy, parent, None))));
        }
        Ok(())
    }

    fn settle(&mut self, at: usize, action: SettleAction) -> Result<(), Broken> {
        let Attempt {
            order, step, token, ..
        } = self.attempts.swap_remove(at);
        let (lease, completes) = (
            lease_of(&self.orders[order].steps[step].id, token),
            action == complete(),
        );
        let settled = self.send(Command::Settle(vec![crate::commands::Settle {
            lease,
            action,
        }]));
        let order = &mut self.orders[order];
        order.steps[step].has_failed |= !completes;
        if completes && matches!(settled, Outcome::Settled(results) if results[0].is_ok()) {
            order.check_not_cancelled(step, "completes after a cancel")?;
            order.steps[step].has_completed = true;
        }
        Ok(())
    }

    fn crash(&mut self, choices: &Choices) -> Result<(), Broken> {
        if let Some(at) = choices.any(0..self.attempts.len()) {
            if choices.coin() {
                self.land(at)?;
            }
            self.step_of(at).has_failed = true;
            self.attempts.swap_remove(at);
        }
        Ok(())
    }

    fn wait(&mut self, choices: &Choices) -> Result<(), Broken> {
        if self.attempts.iter().all(|it| !it.is_connected) && choices.percent(30) {
            self.world.pass(choices.one_of(&[2, 2, 15]) * DAY_MS);
        }
        for _ in 0..choices.one_of(&[1, 4, 8]) {
            for at in 0..self.attempts.len() {
                let (
                    id,
                    Attempt {
                        token,
                        is_connected,
                        ..
                    },
                ) = (self.step_of(at).id.clone(), &self.attempts[at]);
                match is_connected {
                    true => _ = self.world.extend(&id, *token, 0),
                    false => self.step_of(at).has_failed = true,
                }
            }
            self.world.pass(10_000);
        }
        Ok(())
    }

    /// A producer debounces a step.
    fn replace(&mut self, choices: &Choices) -> Result<(), Broken> {
        let steps = self.orders.iter().flat_map(|it| &it.steps);
        let step = choices.any(steps).expect("there is an order");
        let fields = v1::NewTask {
            unique_key: step.id.clone(),
            replace: true,
            ..Default::default()
        };
        let new = creation(&format!("other-{}", self.world.index), fields);
        self.send(Command::CreateTasks(create_of(
            &queue(step.role),
            vec![new],
        )));
        Ok(())
    }

    fn operate(&mut self, choices: &Choices) -> Result<(), Broken> {
        let can_force = self.world.state.feature_level().has(Feature::WorkflowRules);
        let action = choices.weighted(&[
            (12, Action::Cancel),
            (14, Action::Run),
            (3, Action::Delete),
            (3, Action::Prune),
            (can_force.into(), Action::ForceDelete),
        ]);
        let order = choices.below(self.orders.len());
        let at = choices.below(self.orders[order].steps.len());
        let (step, state_of) = (&self.orders[order].steps[at], |step: &Step| {
            self.world.state_of(&step.id)
        });
        let (target, named) = match choices.below(3) {
            0 => (Target::Ids(vec![id(&step.id)]), vec![(order, at)]),
            1 => (Target::Workflow(id(&step.id)), vec![(order, 0)]),
            _ => {
                let selection = Selection {
                    states: vec![
                        state_of(step)
                            .filter(|_| choices.coin())
                            .unwrap_or(TaskState::Discarded),
                    ],
                    labels: Vec::from_iter(choices.coin().then(|| order.to_string())),
                };
                let orders = self.orders.iter().enumerate();
                let orders =
                    orders.filter(|(number, _)| selection.labels.is_empty() || *number == order);
                let steps = orders.flat_map(|(number, it)| {
                    it.steps
                        .iter()
                        .enumerate()
                        .map(move |(at, it)| (number, at, it))
                });
                let named = steps.filter(|(.., it)| {
                    it.role == step.role && state_of(it) == Some(selection.states[0])
                });
                let named = named.map(|(number, at, _)| (number, at)).collect();
                (
                    Target::Filter(TaskFilter::new(name(&queue(step.role)), selection)),
                    named,
                )
            }
        };
        let is_delayed = |(order, at): &&(usize, usize)| {
            state_of(&self.orders[*order].steps[*at]) == Some(TaskState::Scheduled)
        };
        let delayed = Vec::from_iter(
            named
                .iter()
                .filter(is_delayed)
                .filter(|_| !matches!(target, Target::Workflow(_)))
                .copied(),
        );
        if !self.act(target, action) {
            return Ok(());
        }
        for (order, at) in named {
            let known = &mut self.orders[order];
            match action {
                Action::Cancel => known.cancel(at),
                Action::Run => known.retry(at),
                Action::ForceDelete => known.is_erased = true,
                _ => {}
            }
            if action == Action::Run && delayed.contains(&(order, at)) {
                known.steps[at].not_before_ms = 0;
            }
        }
        Ok(())
    }

    /// Returns whether the store has accepted the action.
    fn act(&mut self, mut target: Target, action: Action) -> bool {
        loop {
            let outcome = self.send(Command::Act(action_of(target.clone(), action)));
            match (&mut target, outcome.bulk_progress(), outcome) {
                (Target::Filter(filter), Some(progress), _) if progress.next_after_seq > 0 => {
                    filter.after_seq = progress.next_after_seq
                }
                (.., Outcome::Acted(results) | Outcome::Continuing { results, .. }) => {
                    return results[0].is_ok();
                }
                (_, progress, _) => return progress.is_some(),
            }
        }
    }

    fn read_statuses(&mut self) {
        for order in &mut self.orders {
            let read = |step: &Step| {
                let query = WorkflowQuery {
                    namespace: name("ns"),
                    id: id(&step.id),
                    only_children: false,
                    states: Vec::new(),
                    with_payload: false,
                    page_size: 1,
                    after_seq: 0,
                };
                self.world.state.workflow_page(None, &query).ok()
            };
            order.status = match (order.steps.iter().find_map(read), order.status) {
                (Some(page), _) => page.summary.status,
                // It has ended and left since the last read.
                (None, WorkflowStatus::Running | WorkflowStatus::Failing) => {
                    WorkflowStatus::Unspecified
                }
                (None, last_read) => last_read,
            };
        }
    }
}

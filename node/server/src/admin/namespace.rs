//! Applies the queues and schedules of a TaskStoreNamespace.

use taskstore_wire::v1;
use taskstore_wire::v1::declared_item::Desired as Declared;
use tonic::{Code, Status};

use crate::apply::{Desired, Item, Object, Omitted, Plan, Store, Write, sqs_record};
use crate::error::{ApiResult, Problem, Reason};
use crate::handlers::dispatch::{Deadline, Dispatcher};
use crate::handlers::operations::Call;
use settings::file::{read_queue, read_schedule};
use settings::rejection::{reword, setting_name};
use settings::{PAUSED, in_resource_terms};

pub async fn apply(
    dispatcher: &Dispatcher,
    request: v1::ApplyNamespaceRequest,
) -> Result<Vec<v1::AppliedItem>, Status> {
    let store = Namespace {
        dispatcher: dispatcher.for_operator(&request.caller),
        name: request.namespace,
        caller: request.caller,
    };
    let items = Vec::from_iter(request.items.into_iter().map(parse));
    let mut results = Vec::new();
    for item in &items {
        results.push(result(match item {
            Ok(item) => item.check(&store).await,
            Err(problem) => Err(problem.clone()),
        })?);
    }
    if request.dry_run {
        return Ok(results);
    }
    let differs = results
        .iter_mut()
        .map(|it| !std::mem::take(&mut it.changes).is_empty());
    let differs = Vec::from_iter(differs);
    if results.iter().all(|it| it.error.is_empty() || it.waits) {
        let all = items.iter().flatten().zip(&mut results).zip(differs);
        write_all(
            &store,
            all.filter_map(|(it, differs)| differs.then_some(it))
                .collect(),
        )
        .await;
    }
    Ok(results)
}

/// The store can still reject a valid item, for example in a full namespace. That item may be the new name of a removed
/// one, so removals come last, and wait until all others of their kind have been written.
async fn write_all(store: &Namespace, mut items: Vec<(&Item, &mut v1::AppliedItem)>) {
    items.sort_by_key(|(item, _)| is_removal(item));
    let is_queue = |item: &Item| matches!(item.desired, Desired::Queue(..));
    let (mut failed, mut outage) = (Vec::<&Item>::new(), None::<Status>);
    for (item, applied) in items {
        let awaited = failed.iter().find(|it| is_queue(it) == is_queue(item));
        *applied = match (&outage, awaited.filter(|_| is_removal(item))) {
            (Some(outage), _) => waiting(outage.message()),
            (None, Some(other)) => waiting(&format!("it is removed once {other} has been applied")),
            (None, None) => result(item.apply(store).await)
                .unwrap_or_else(|it| waiting(outage.insert(it).message())),
        };
        if !applied.error.is_empty() && !applied.waits && !is_removal(item) {
            failed.push(item);
        }
    }
}

fn is_removal(item: &Item) -> bool {
    match &item.desired {
        Desired::Queue(settings, _) => settings
            .iter()
            .all(|(name, value)| name == PAUSED && value == false),
        Desired::NoSchedule => true,
        Desired::Schedule(_) | Desired::PausedSchedule => false,
    }
}

fn waiting(reason: &str) -> v1::AppliedItem {
    v1::AppliedItem {
        error: reason.into(),
        waits: true,
        ..Default::default()
    }
}

fn parse(item: v1::DeclaredItem) -> ApiResult<Item> {
    let desired = match item.desired {
        Some(Declared::Queue(yaml)) => {
            read_queue(&yaml).map(|it| Desired::Queue(it, Omitted::Reset))
        }
        Some(Declared::Schedule(yaml)) => read_schedule(&yaml).map(Desired::Schedule),
        Some(Declared::PauseSchedule(_)) => Ok(Desired::PausedSchedule),
        Some(Declared::DeleteSchedule(_)) => Ok(Desired::NoSchedule),
        None => return Err(Problem::field("desired", "is required")),
    };
    // The line refers to text that the user never sees.
    let desired = desired.map_err(|error| Problem::new(Reason::InvalidField, error.cause))?;
    let name = item.name;
    Ok(Item { name, desired })
}

/// Fails for a problem that says nothing about the item.
fn result(planned: ApiResult<Plan>) -> Result<v1::AppliedItem, Status> {
    let paused = matches!(&planned, Ok(Plan { object: Object::Schedule(it), .. }) if it.paused);
    let (changes, error) = match planned {
        Ok(plan) => (plan.changes, String::new()),
        Err(problem) => match (problem.reason, problem.reason.code()) {
            (Reason::WrongIncarnation, _) => {
                return Err(Status::failed_precondition(problem.detail));
            }
            (Reason::Quota, _)
            | (_, Code::Unavailable | Code::DeadlineExceeded | Code::Internal) => {
                return Err(Status::unavailable(problem.detail));
            }
            (Reason::WrongState, _) => {
                return Ok(waiting(
                    "ordered can change only while it has no unfinished tasks",
                ));
            }
            _ => (Vec::new(), problem.detail),
        },
    };
    Ok(v1::AppliedItem {
        changes: changes.iter().map(|it| in_resource_terms(it)).collect(),
        error: in_resource_terms(&reword(&error, setting_name)),
        waits: false,
        paused,
    })
}

struct Namespace {
    dispatcher: Dispatcher,
    name: String,
    caller: String,
}

impl Namespace {
    async fn call<Q: Call>(&self, request: Q) -> ApiResult<Q::Response> {
        let called = self.dispatcher.call(request, &[], Deadline::new(None));
        Ok(called.await?.0)
    }
}

impl Store for Namespace {
    type Error = Problem;

    fn error(problem: Problem) -> Problem {
        problem
    }

    fn namespace(&self) -> String {
        self.name.clone()
    }

    fn owner(&self) -> Option<&str> {
        Some(&self.caller)
    }

    async fn queue(&self, name: &str) -> ApiResult<v1::Queue> {
        let (namespace, queue) = (self.namespace(), name.to_owned());
        self.call(v1::GetQueueRequest { namespace, queue }).await
    }

    async fn is_sqs_queue(&self, name: &str) -> ApiResult<bool> {
        Ok(!self.call(sqs_record(self, name)).await?.records.is_empty())
    }

    async fn schedule(&self, name: &str) -> ApiResult<Option<v1::Schedule>> {
        let (namespace, name) = (self.namespace(), name.to_owned());
        match self.call(v1::GetScheduleRequest { namespace, name }).await {
            Err(problem) if problem.reason == Reason::ScheduleNotFound => Ok(None),
            found => found.map(Some),
        }
    }

    async fn write(&self, write: Write) -> ApiResult<Object> {
        match write {
            Write::UpdateQueue(it) => self.call(it).await.map(Box::new).map(Object::Queue),
            Write::PauseQueue(it) => self.call(it).await.map(Box::new).map(Object::Queue),
            Write::ResumeQueue(it) => self.call(it).await.map(Box::new).map(Object::Queue),
            Write::SetSchedule(it) => self.call(*it).await.map(Box::new).map(Object::Schedule),
            Write::DeleteSchedule(it) => self.call(it).await.map(|_| Object::None),
        }
    }
}

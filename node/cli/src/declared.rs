//! Lets `server::apply` read and change a store through the client API, and prints its results.

use anyhow::anyhow;
use taskstore_api::{CallError, v1};
use tonic::{Code, Status};

use super::connection::Session;
use server::apply::{Item, Object, Plan, Store, Write, sqs_record};
use server::error::{Problem, Reason};

impl Store for Session {
    type Error = anyhow::Error;

    fn error(problem: Problem) -> anyhow::Error {
        match problem.reason {
            Reason::WrongState => CallError::from(Status::from(problem)).into(),
            _ => anyhow!(problem.detail),
        }
    }

    fn namespace(&self) -> String {
        self.namespace.clone()
    }

    async fn queue(&self, name: &str) -> anyhow::Result<v1::Queue> {
        let (namespace, queue) = (self.namespace(), name.to_owned());
        let get = v1::GetQueueRequest { namespace, queue };
        Ok(self.client.get_queue(get).await?)
    }

    async fn is_sqs_queue(&self, name: &str) -> anyhow::Result<bool> {
        match self.client.get_records(sqs_record(self, name)).await {
            // Managing queues requires no permission on records. The name still reveals a FIFO queue.
            Err(error) if error.code == Code::PermissionDenied => Ok(name.ends_with(".fifo")),
            found => Ok(!found?.records.is_empty()),
        }
    }

    async fn schedule(&self, name: &str) -> anyhow::Result<Option<v1::Schedule>> {
        let (namespace, name) = (self.namespace(), name.to_owned());
        let get = v1::GetScheduleRequest { namespace, name };
        match self.client.get_schedule(get).await {
            Err(error) if error.reason() == Reason::ScheduleNotFound.as_str() => Ok(None),
            found => Ok(Some(found?)),
        }
    }

    async fn write(&self, write: Write) -> anyhow::Result<Object> {
        let client = &self.client;
        Ok(match write {
            Write::UpdateQueue(it) => Object::Queue(client.update_queue(it).await?.into()),
            Write::PauseQueue(it) => Object::Queue(client.pause_queue(it).await?.into()),
            Write::ResumeQueue(it) => Object::Queue(client.resume_queue(it).await?.into()),
            Write::SetSchedule(it) => Object::Schedule(client.set_schedule(*it).await?.into()),
            Write::DeleteSchedule(it) => client.delete_schedule(it).await.map(|_| Object::None)?,
        })
    }
}

pub fn print_changes(store: &Session, item: &Item, plan: &Plan) {
    let print = || match &plan.changes[..] {
        [] => println!("{item}: unchanged"),
        changes => changes.iter().for_each(|it| println!("{item}: {it}")),
    };
    match &plan.object {
        Object::Queue(queue) => store.print(&**queue, |_| print()),
        Object::Schedule(schedule) => store.print(&**schedule, |_| print()),
        Object::None => {}
    }
}

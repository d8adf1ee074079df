//! `taskstore schedule`: sets, pauses, shows and deletes schedules.

mod args;
mod show;

use taskstore_api::v1;

pub use self::args::Action;
use self::show::line;
use super::connection::{PAGE_SIZE, Session};
use super::output::table::{fields, is_set, print_lines};
use super::task::print_created;
use server::handlers::new_id;

pub async fn execute(store: &Session, action: Action) -> anyhow::Result<()> {
    let namespace = store.namespace.clone();
    let print = |schedule: &v1::Schedule| println!("{}", line(schedule));
    match action {
        Action::Set(options) => store.call(options.request(namespace)?, print).await?,
        Action::Get(it) => {
            let print = |schedule: &v1::Schedule| {
                print(schedule);
                let task = fields(&schedule.task.clone().unwrap_or_default());
                print_lines(&task.into_iter().filter(is_set).collect::<Vec<_>>());
            };
            store.call(it.message(&namespace)?, print).await?;
        }
        Action::Pause(it) => store.call(it.message(&namespace)?, print).await?,
        Action::Resume(it) => store.call(it.message(&namespace)?, print).await?,
        Action::List => {
            let what = format!("schedules in {namespace}");
            let request = v1::ListSchedulesRequest {
                namespace,
                page_size: PAGE_SIZE,
                ..Default::default()
            };
            let schedules = |page: v1::ListSchedulesResponse| page.schedules;
            let print = |schedules: &[_]| schedules.iter().for_each(print);
            store.list(request, schedules, &what, print).await?;
        }
        Action::Run { name } => {
            let request = v1::RunScheduleRequest {
                namespace,
                name,
                id: new_id(),
            };
            store.call(request, print_created).await?;
        }
        Action::Delete(it) => {
            let request = it.message(&namespace)?;
            let deleted = request.name.clone();
            let print = |response: &v1::DeleteScheduleResponse| match response.deleted {
                true => println!("{deleted} deleted"),
                false => eprintln!("schedule {deleted} not found"),
            };
            store.call(request, print).await?;
        }
    }
    Ok(())
}

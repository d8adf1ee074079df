//! Predicts the tasks that a proposed command will create, so that waiting claims can share its log entry.

use super::QueueKey;
use state::commands::{Command, Effect};
use state::model::{Name, NewTask};

/// Returns, per queue, how many of the command's tasks will be available immediately.
pub fn created_by(command: &Command) -> Vec<(QueueKey, u64)> {
    let is_immediate = |task: &NewTask| task.not_before_ms == 0;
    let of = |namespace: &Name, queue: &Name, tasks: usize| {
        vec![((namespace.clone(), queue.clone()), tasks as u64)]
    };
    match command.content() {
        Command::Create(create) => {
            let tasks = create.tasks.iter().filter(|task| is_immediate(task));
            of(&create.namespace, &create.queue, tasks.count())
        }
        Command::CreateUnique(create)
        | Command::CreateLinked(create)
        | Command::CreateTasks(create) => {
            let tasks = create.tasks.iter().filter(|new| is_immediate(&new.task));
            of(&create.namespace, &create.queue, tasks.count())
        }
        Command::Write(write) => {
            let created = write.effects.iter().filter_map(Effect::creates);
            let created = created.filter(|(_, task)| is_immediate(task));
            let queues = created.map(|(queue, _)| ((write.namespace.clone(), queue.clone()), 1));
            queues.collect()
        }
        _ => Vec::new(),
    }
}

//! Tasks that a command on its way to the log will create. A claim that waits for them is proposed behind the command,
//! so that one entry holds both.

use super::QueueKey;
use state::commands::{Command, Effect};
use state::model::{Name, NewTask};

/// Returns for each queue how many tasks of the command will be available as soon as they are created.
pub fn brought_by(command: &Command) -> Vec<(QueueKey, u64)> {
    let is_at_once = |task: &NewTask| task.not_before_ms == 0;
    let of = |namespace: &Name, queue: &Name, tasks: usize| {
        vec![((namespace.clone(), queue.clone()), tasks as u64)]
    };
    match command.content() {
        Command::Create(create) => {
            let tasks = create.tasks.iter().filter(|task| is_at_once(task));
            of(&create.namespace, &create.queue, tasks.count())
        }
        Command::CreateUnique(create)
        | Command::CreateTied(create)
        | Command::CreateTasks(create) => {
            let tasks = create.tasks.iter().filter(|new| is_at_once(&new.task));
            of(&create.namespace, &create.queue, tasks.count())
        }
        Command::Write(write) => {
            let created = write.effects.iter().filter_map(Effect::creates);
            let created = created.filter(|(_, task)| is_at_once(task));
            let queues = created.map(|(queue, _)| ((write.namespace.clone(), queue.clone()), 1));
            queues.collect()
        }
        _ => Vec::new(),
    }
}

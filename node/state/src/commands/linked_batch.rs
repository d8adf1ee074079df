//! Creates a batch with dependencies as a whole, because a parent must not run without one of its children.

use std::collections::HashSet;

use super::{CreatePlan, CreateRequest, Created, Outcome, PlannedEffect};
use crate::data::{OtherEffects, State, Tier};
use crate::model::{Caller, Changed, CreateTasks, Creation, Feature, Name, Rejection, WritePart};

/// For each task, the rejection that it alone gets, if any.
type Items = Vec<Result<(), Rejection>>;

impl State {
    pub(super) fn create_batch(&mut self, by: Option<&Caller>, create: CreateTasks) -> Outcome {
        let is_linked = || {
            create
                .tasks
                .iter()
                .any(|new| new.options.links.parent.is_some())
        };
        if !self.feature_level().has(Feature::WorkflowRules) || !is_linked() {
            return Outcome::Created(self.create(by, create, false));
        }
        let (items, plans) = match self.plan_linked(by, &create) {
            Ok(planned) => planned,
            Err((at, rejection)) => return Outcome::BatchRejected { at, rejection },
        };
        let last_seq = self.tables.meta.last_seq;
        let created =
            items
                .into_iter()
                .zip(plans)
                .filter_map(|(item, planned)| match (item, planned) {
                    (Ok(()), PlannedEffect::Create(plan)) => {
                        Some(Ok(CreateRequest::act(self, *plan)))
                    }
                    (item, _) => item.err().map(Err),
                });
        let created: Vec<Result<Created, Rejection>> = created.collect();
        self.join_workflows(last_seq);
        Outcome::Created(created)
    }

    fn plan_linked(
        &self,
        by: Option<&Caller>,
        create: &CreateTasks,
    ) -> Result<(Items, Vec<PlannedEffect>), (u32, Rejection)> {
        let (namespace, queue) = (&create.namespace, &create.queue);
        let mut other_effects = OtherEffects {
            creates: create.tasks.len(),
            ..OtherEffects::default()
        };
        let (mut items, mut plans, mut keys) = (Vec::new(), Vec::new(), HashSet::new());
        for (at, new) in (0..).zip(&create.tasks) {
            let (id, unique) = (&new.task.id, new.options.unique.as_ref());
            let reject = |rejection| (at, rejection);
            self.check_parent(by, namespace, new.options.links.parent.as_ref())
                .map_err(reject)?;
            if other_effects.created.contains(id) {
                return Err(reject(Rejection::Duplicate { id: id.clone() }));
            }
            let request = CreateRequest {
                namespace,
                queue,
                task: new.task.clone(),
                options: new.options.clone(),
                ignores_options: false,
                other_effects: &other_effects,
            };
            match request.check(self) {
                Ok(CreatePlan::Unchanged(holder)) if holder.id != *id => {
                    return Err(reject(Rejection::Duplicate { id: holder.id }));
                }
                Ok(plan) => {
                    if let CreatePlan::New { .. } = plan {
                        if let Some(unique) = unique.filter(|it| !keys.insert(&it.key)) {
                            return Err(reject(
                                self.changed_twice(Changed::UniqueKey(unique.key.clone())),
                            ));
                        }
                        other_effects.created.insert(id);
                    }
                    items.push(Ok(()));
                    plans.push(PlannedEffect::Create(Box::new(plan)));
                }
                Err(rejection) if self.is_resent(namespace, new, &rejection) => {
                    items.push(Err(rejection));
                    plans.push(PlannedEffect::Nothing);
                }
                Err(rejection) => return Err(reject(rejection)),
            }
        }
        self.check_limits_together(namespace, &plans, Tier::Producer)
            .map_err(|it| match it.at {
                Some(WritePart::Effect(at)) => (at, it.rejection),
                _ => (0, it.rejection),
            })?;
        Ok((items, plans))
    }

    /// Whether the task exists already, in its place in the workflow.
    fn is_resent(&self, namespace: &Name, new: &Creation, rejection: &Rejection) -> bool {
        let parent = new
            .options
            .links
            .parent
            .as_ref()
            .and_then(|id| self.task(namespace, id));
        match rejection {
            Rejection::AlreadyEnded { .. } => true,
            Rejection::Duplicate { id } => parent
                .zip(self.task(namespace, id))
                .is_some_and(|(parent, row)| row.parent() == Some(parent.seq)),
            _ => false,
        }
    }
}

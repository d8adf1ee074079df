//! Machines: they have a wall clock, and lose power or are suspended with all their processes.

use crate::net;
use crate::process::{Process, State, end};
use crate::world::{World, world};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Machine(pub(crate) usize);

#[derive(Default)]
pub struct MachineState {
    is_off: bool,
    is_suspended: bool,
    pub clock_offset_ms: i64,
}

impl MachineState {
    pub fn is_up(&self) -> bool {
        !self.is_off && !self.is_suspended
    }
}

impl Machine {
    pub fn add() -> Machine {
        let machines = &mut world().machines;
        machines.push(MachineState::default());
        Machine(machines.len() - 1)
    }

    pub fn is_up(self) -> bool {
        world().machines[self.0].is_up()
    }

    /// Ends every process. Their peers notice nothing until they time out or the machine is back.
    pub fn power_off(self) {
        let world = &mut *world();
        world.machines[self.0].is_off = true;
        net::lose_connections(world, self);
        for process in self.processes(world) {
            end(world, process, State::Killed);
        }
    }

    pub fn power_on(self) {
        world().machines[self.0].is_off = false;
    }

    /// Freezes the machine. Unlike in a pause, the monotonic clocks of its processes stop too.
    pub fn suspend(self) {
        let world = &mut *world();
        world.machines[self.0].is_suspended = true;
        self.change_state(world, State::Running, State::Suspended);
    }

    pub fn wake(self) {
        let world = &mut *world();
        world.machines[self.0].is_suspended = false;
        self.change_state(world, State::Suspended, State::Running);
    }

    /// Steps the wall clock to this far from true time.
    pub fn set_clock_offset_ms(self, offset_ms: i64) {
        world().machines[self.0].clock_offset_ms = offset_ms;
    }

    fn change_state(self, world: &mut World, from: State, to: State) {
        let now_ms = world.now_ms;
        for process in self.processes(world) {
            world.processes[process.0].change_state(from, to, now_ms);
        }
    }

    fn processes(self, world: &World) -> Vec<Process> {
        let all = (0..world.processes.len()).map(Process);
        all.filter(|process| world.processes[process.0].machine == self)
            .collect()
    }
}

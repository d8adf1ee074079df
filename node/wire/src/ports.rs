//! The default ports of a member.

/// The ports of a member (`taskstore.dev` reserves 7400 to 7403).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ports {
    pub client: u16,
    pub admin: u16,
    pub peer: u16,
    pub health: u16,
}

impl Default for Ports {
    fn default() -> Ports {
        Ports {
            client: 7400,
            admin: 7401,
            peer: 7402,
            health: 7403,
        }
    }
}

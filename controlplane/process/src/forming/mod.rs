//! What nodes tell each other before there is a cluster map, and what they decide from it: which cluster a node belongs
//! to, and whether another process has its identity.

pub mod decide;
pub mod duplicate;
pub mod greeting;
pub mod greeting_state;
pub mod recall;

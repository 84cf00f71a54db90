//! The states, roles and kinds in a cluster snapshot as types. They travel as strings, so that a program can show a value
//! that a later release has added.

use crate::admin::{BalanceView, NodeView, OperationView, ReplicaView, ShardView};
use std::fmt;

macro_rules! spelled {
    ($(#[doc = $doc:literal])+ $name:ident of $view:ident.$field:ident { $($variant:ident = $word:literal,)+ }) => {
        $(#[doc = $doc])+
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        #[non_exhaustive]
        pub enum $name {
            $(#[doc = concat!("`", $word, "`")] $variant,)+
            /// A value that this release does not know.
            Other,
        }

        impl $name {
            /// The spelling in messages and in JSON.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $word,)+
                    Self::Other => "other",
                }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.name())
            }
        }

        impl $view {
            #[doc = concat!("The field `", stringify!($field), "` as a type.")]
            #[must_use]
            pub fn $field(&self) -> $name {
                match self.$field.as_str() {
                    $($word => $name::$variant,)+
                    _ => $name::Other,
                }
            }
        }
    };
}

spelled! {
    /// The state of a node.
    NodeStatus of NodeView.state {
        Healthy = "healthy",
        Lagging = "lagging",
        Suspect = "suspect",
        Down = "down",
        Joining = "joining",
        Draining = "draining",
        Maintenance = "maintenance",
        ReadOnly = "read-only",
        Removed = "removed",
        Unknown = "unknown",
    }
}

spelled! {
    /// The role of a node in the control group.
    ControlRole of NodeView.control_role {
        Leader = "leader",
        Follower = "follower",
        Data = "data",
    }
}

spelled! {
    /// The state of a shard.
    ShardStatus of ShardView.state {
        Ok = "ok",
        UnderReplicated = "under-replicated",
        Inconsistent = "inconsistent",
        Unavailable = "unavailable",
        Moving = "moving",
    }
}

spelled! {
    /// The state of one replica of a shard.
    ReplicaStatus of ReplicaView.state {
        Healthy = "healthy",
        Lagging = "lagging",
        Down = "down",
        Unknown = "unknown",
    }
}

spelled! {
    /// The role of a replica in its Raft group.
    ReplicaRole of ReplicaView.role {
        Leader = "leader",
        Follower = "follower",
        Learner = "learner",
    }
}

spelled! {
    /// What a background operation does.
    OperationKind of OperationView.kind {
        Remove = "remove",
        Rebuild = "rebuild",
        Maintenance = "maintenance",
        Rebalance = "rebalance",
        Copies = "copies",
        Index = "index",
        Split = "split",
        Erase = "erase",
        Migrate = "migrate",
        Backup = "backup",
    }
}

spelled! {
    /// The state of a background operation.
    OperationStatus of OperationView.state {
        Running = "running",
        Waiting = "waiting",
        Ready = "ready",
    }
}

spelled! {
    /// Whether the cluster is rebalancing.
    BalanceStatus of BalanceView.state {
        Automatic = "automatic",
        Running = "running",
        Paused = "paused",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_of_a_later_release_is_none_of_the_known_ones() {
        let state = |word: &str| NodeView { state: word.to_owned(), ..NodeView::default() }.state();
        assert_eq!([state("read-only"), state("splitting")], [NodeStatus::ReadOnly, NodeStatus::Other]);
    }
}

//! What the client program of real servers can do beyond the requests of its workload.

use crate::base::keys::{KeyKind, ProgramFile, choices, settings};

choices! {
    /// The values of `servers.client_features`.
    #[derive(PartialOrd, Ord)]
    pub(crate) enum ClientFeature {
        /// The client reports the leader.
        Leader = "leader",
    }
}

settings! {
    /// The keys of `[servers]` about these features.
    #[derive(Clone, PartialEq, Eq, Debug)]
    pub(crate) struct FeatureConfig {
        /// The features of the client that swarm testing relies on: `leader`. The default has each
        /// of these words that occurs in the file `client`, or only `leader` if that file exceeds
        /// 256 KiB.
        pub(crate) client_features: Option<Vec<String>> = None, KeyKind::Texts;
    }
    pub(crate) fn from_settings(settings: &Settings) -> Self;
}

impl FeatureConfig {
    /// A seed is drawn before any client has answered `init`. A wrong guess only makes the search weaker.
    pub(crate) fn expects(&self, feature: ClientFeature, client: &ProgramFile) -> bool {
        match (&self.client_features, &client.script) {
            (Some(names), _) => names.iter().any(|name| name == feature.name()),
            (None, Some(script)) => script.contains(feature.name()),
            (None, None) => feature == ClientFeature::Leader,
        }
    }
}

//! Tests of role assignments, and of the clients that change them.

use quickcheck::{Arbitrary, Gen};

use super::*;
use crate::base::check_property;
use crate::base::{DiskError, Ticket};
use crate::process::testing::RecordingHost;
use crate::process::{Boot, Process};
use crate::protocols::primary_secondary::Admin;
use crate::protocols::primary_secondary::message::DiskRecord;
use crate::replication::KvMachine;

#[test]
fn decoded_roles_equal_encoded_roles() {
    fn decoding_restores_roles(epoch: u16, revision: u32, primary: Option<u8>, set: u32) -> bool {
        let primary = primary.map(|node| NodeId(u32::from(node) % Assignment::MAX_REPLICAS));
        let members = (0..Assignment::MAX_REPLICAS)
            .filter(|node| set >> node & 1 == 1)
            .map(NodeId);
        let revision = u64::from(revision) % (1 << REVISION_BITS);
        let epoch = Epoch(u64::from(epoch));
        let one = Assignment {
            epoch,
            revision,
            primary,
            in_sync: members.collect(),
        };

        one.encode_assignment() >= 0 && Assignment::decode_roles(one.encode_assignment()) == one
    }

    check_property(
        100,
        decoding_restores_roles as fn(u16, u32, Option<u8>, u32) -> bool,
    );
}

#[test]
fn epoch_and_revision_cannot_exceed_their_maximum() {
    let first = Assignment::initial_roles(3);
    assert!(first.is_below_version_limit());
    assert!(
        !Assignment {
            revision: (1 << REVISION_BITS) - 1,
            ..first
        }
        .is_below_version_limit()
    );
    assert!(
        !Assignment {
            epoch: Epoch((1 << EPOCH_BITS) - 1),
            ..first
        }
        .is_below_version_limit()
    );
    assert_eq!(first.with_next_epoch(None, first.in_sync).epoch, Epoch(2));
    assert_eq!(
        first.with_next_revision(None, first.in_sync).epoch,
        Epoch(1)
    );
}

/// `Context` needs a process type, so the tests use a process that does nothing.
struct IdleProcess;

impl Process for IdleProcess {
    type Config = Config;
    type Message = Message;
    type Record = DiskRecord;
    type Request = KvRequest;
    type Response = KvResponse;
    type Admin = Admin;
    type Observation = PrimarySecondaryEvent;
    type Timer = Timer;

    fn start(_: &Config, _: Boot<DiskRecord>, _: &mut Context<Self>) -> Self {
        IdleProcess
    }

    fn on_message(&mut self, _: NodeId, _: Message, _: &mut Context<Self>) {}
    fn on_timer(&mut self, _: Timer, _: &mut Context<Self>) {}
    fn on_request(&mut self, _: ClientId, _: RequestId, _: KvRequest, _: &mut Context<Self>) {}
    fn on_admin(&mut self, _: Admin, _: &mut Context<Self>) {}
    fn on_durable(&mut self, _: Ticket, _: Result<(), DiskError>, _: &mut Context<Self>) {}
}

impl DataNode for IdleProcess {
    type Machine = crate::replication::KvMachine;
}

struct ClientNode {
    client: SupervisorClient,
    host: RecordingHost<IdleProcess>,
}

const READ: KvRequest = KvRequest::Read { key: REGISTER };

fn initial_roles() -> Assignment {
    Assignment::initial_roles(3)
}

fn create_read_response(assignment: Assignment) -> KvResponse {
    KvResponse::Done(KvAnswer::Value(Some(assignment.encode_assignment())))
}

impl ClientNode {
    /// Nodes 3, 4 and 5 are supervisors.
    fn new() -> ClientNode {
        let supervisors = (3..6).map(NodeId).collect();
        let client = SupervisorClient::new(supervisors, SimDuration::from_ms(500), 1, 3);
        ClientNode {
            client,
            host: RecordingHost::new(NodeId(0)),
        }
    }

    fn call_supervisor_client<T>(
        &mut self,
        method: impl FnOnce(&mut SupervisorClient, &mut Context<IdleProcess>) -> T,
    ) -> T {
        method(&mut self.client, &mut self.host)
    }

    /// Returns the receiver, the ID and the content of each request.
    fn list_client_requests(&self) -> Vec<(u32, u64, KvRequest)> {
        let mut requests = Vec::new();
        for sent in &self.host.sent {
            let Message::Ask {
                request_id,
                request,
            } = sent.message
            else {
                panic!("{sent:?}")
            };
            requests.push((sent.to.0, request_id, request));
        }

        requests
    }

    fn last_client_request(&self) -> (u32, u64, KvRequest) {
        self.list_client_requests()
            .pop()
            .expect("the client has sent a request")
    }

    fn last_client_command(&self) -> KvCommand {
        let KvRequest::Propose(command) = self.last_client_request().2 else {
            panic!("{:?}", self.last_client_request())
        };
        command
    }

    fn receive_response(&mut self, response: KvResponse) -> Option<Assignment> {
        let request_id = self.last_client_request().1;
        self.call_supervisor_client(|client, ctx| client.on_response(request_id, response, ctx))
    }
}

#[test]
fn initial_roles_apply_until_the_first_change() {
    let mut node = ClientNode::new();
    node.call_supervisor_client(SupervisorClient::request_assignment);
    assert_eq!(node.last_client_request(), (3, 1 << 32 | 1, READ));
    assert!(!node.host.timers.is_empty());
    assert_eq!(
        node.receive_response(KvResponse::Done(KvAnswer::Value(None))),
        Some(initial_roles())
    );
    assert!(node.host.timers.is_empty() && node.client.is_idle());
    assert_eq!(
        node.receive_response(create_read_response(initial_roles())),
        None,
        "a duplicated response"
    );
}

#[test]
fn response_to_an_earlier_role_query_is_ignored() {
    let mut node = ClientNode::new();
    node.call_supervisor_client(SupervisorClient::request_assignment);
    node.call_supervisor_client(SupervisorClient::request_assignment);
    assert_eq!(node.host.sent.len(), 1);
    assert_eq!(
        node.receive_response(create_read_response(initial_roles())),
        None
    );

    let later = initial_roles().with_next_revision(None, initial_roles().in_sync);
    assert_eq!(
        (
            node.host.sent.len(),
            node.receive_response(create_read_response(later))
        ),
        (2, Some(later))
    );
}

#[test]
fn initial_roles_are_stored_before_a_change() {
    let mut node = ClientNode::new();
    let second = initial_roles().with_next_epoch(Some(NodeId(1)), initial_roles().in_sync);
    let other = initial_roles().with_next_epoch(None, NodeSet::EMPTY);
    node.call_supervisor_client(|client, ctx| {
        client.compare_and_swap_assignment(initial_roles(), second, ctx);
    });
    node.call_supervisor_client(|client, ctx| {
        client.compare_and_swap_assignment(initial_roles(), other, ctx);
    });
    assert_eq!(node.last_client_request().2, KvRequest::OpenSession);
    node.receive_response(KvResponse::Opened(SessionId(7)));
    assert_eq!(
        node.last_client_command().op,
        KvOp::Create {
            key: REGISTER,
            value: initial_roles().encode_assignment()
        }
    );
    node.receive_response(KvResponse::Done(KvAnswer::CasFailed));

    let swap = KvOp::Cas {
        key: REGISTER,
        old: initial_roles().encode_assignment(),
        new: second.encode_assignment(),
    };
    assert_eq!(node.last_client_command().op, swap);
    assert_eq!(
        node.client.change.map(|(to, _)| to),
        Some(second),
        "the client ignores the second change"
    );
    assert_eq!(
        node.receive_response(KvResponse::Done(KvAnswer::Written)),
        Some(second)
    );
    assert!(node.client.change.is_none());
    node.call_supervisor_client(|client, ctx| {
        client.compare_and_swap_assignment(
            second,
            second.with_next_revision(None, initial_roles().in_sync),
            ctx,
        );
    });
    assert_eq!(
        (
            node.last_client_command().session,
            node.last_client_command().sequence
        ),
        (SessionId(7), 3)
    );
}

#[test]
fn timeout_sends_same_request_to_next_supervisor() {
    let mut node = ClientNode::new();
    node.call_supervisor_client(SupervisorClient::request_assignment);
    let (_, request_id, request) = node.last_client_request();
    for supervisor in [4, 5, 3] {
        node.call_supervisor_client(SupervisorClient::on_timer);
        assert_eq!(
            node.last_client_request(),
            (supervisor, request_id, request)
        );
    }
}

#[test]
fn client_follows_one_leader_hint_per_timeout() {
    let mut node = ClientNode::new();
    let hint = |leader: u32| KvResponse::NotLeader {
        leader: Some(NodeId(leader)),
    };
    node.call_supervisor_client(SupervisorClient::request_assignment);
    node.receive_response(hint(2));
    assert_eq!(node.last_client_request().0, 5);
    node.receive_response(hint(0));
    assert_eq!(
        node.host.sent.len(),
        2,
        "two supervisors that name each other cause no loop"
    );
    node.call_supervisor_client(SupervisorClient::on_timer);
    assert_eq!(node.last_client_request().0, 3);
    node.receive_response(KvResponse::NotLeader { leader: None });
    node.receive_response(hint(9));
    assert_eq!(node.host.sent.len(), 3);
    node.call_supervisor_client(SupervisorClient::on_timer);
    assert_eq!(node.last_client_request().0, 4);
}

#[test]
fn client_reads_after_a_change_with_unknown_result() {
    for response in [
        KvResponse::SessionEnded,
        KvResponse::Done(KvAnswer::CasFailed),
    ] {
        let mut node = ClientNode::new();
        let from = initial_roles().with_next_revision(None, initial_roles().in_sync);
        let to = from.with_next_epoch(Some(NodeId(1)), from.in_sync);
        node.call_supervisor_client(|client, ctx| {
            client.compare_and_swap_assignment(from, to, ctx);
        });
        node.receive_response(KvResponse::Opened(SessionId(7)));
        assert_eq!(node.receive_response(response), None);
        assert!(node.client.change.is_some());
        assert_eq!(node.last_client_request().2, READ);
        assert_eq!(node.receive_response(create_read_response(to)), Some(to));
        assert!(node.client.change.is_none());
    }
}

#[test]
fn client_ignores_responses_to_cancelled_requests() {
    let mut node = ClientNode::new();
    node.call_supervisor_client(|client, ctx| {
        client.compare_and_swap_assignment(
            initial_roles(),
            initial_roles().with_next_revision(None, initial_roles().in_sync),
            ctx,
        );
    });
    node.call_supervisor_client(SupervisorClient::cancel_requests);
    assert!(node.client.change.is_none() && node.host.timers.is_empty());
    assert_eq!(
        node.receive_response(KvResponse::Opened(SessionId(7))),
        None
    );
    node.call_supervisor_client(SupervisorClient::on_timer);
    assert_eq!(node.host.sent.len(), 1);
}

#[test]
fn requests_to_the_same_node_do_not_use_the_network() {
    let mut client = SupervisorClient::new(vec![NodeId(0)], SimDuration::from_ms(500), 0, 3);
    let mut host = RecordingHost::<IdleProcess>::new(NodeId(0));
    client.request_assignment(&mut host);
    assert_eq!(
        (client.local_request.take(), client.local_request.take()),
        (Some((1, READ)), None)
    );
    assert!(host.sent.is_empty());
}

#[derive(Clone, Copy, Debug)]
enum RandomEvent {
    Request(u8),
    Response(u8),
    Timer(u8),
    Read(u8),
    Change(u8),
    EndSessions,
}

impl Arbitrary for RandomEvent {
    fn arbitrary(g: &mut Gen) -> RandomEvent {
        let which = u8::arbitrary(g);
        match u8::arbitrary(g) % 16 {
            0..=5 => RandomEvent::Request(which),
            6..=11 => RandomEvent::Response(which),
            12 => RandomEvent::Timer(which),
            13 => RandomEvent::Read(which),
            14 => RandomEvent::Change(which),
            _ if which < 64 => RandomEvent::EndSessions,
            _ => RandomEvent::Change(which),
        }
    }
}

/// Requests and responses can arrive late, repeatedly or never.
struct Simulation {
    nodes: [ClientNode; 3],
    known: [Assignment; 3],
    /// For each client, the number of role assignments that existed when its latest read began.
    read_started_at: [Option<usize>; 3],
    group: KvMachine,
    assignments: Vec<Assignment>,
    responses: Vec<(usize, u64, KvResponse)>,
    completed: usize,
}

impl Simulation {
    fn new() -> Self {
        Simulation {
            nodes: [ClientNode::new(), ClientNode::new(), ClientNode::new()],
            known: [initial_roles(); 3],
            read_started_at: [None; 3],
            group: KvMachine::new(4, true),
            assignments: vec![initial_roles()],
            responses: Vec::new(),
            completed: 0,
        }
    }

    fn execute_event(&mut self, event: RandomEvent) {
        match event {
            RandomEvent::Request(which) => {
                let node = usize::from(which) % 3;
                let requests = self.nodes[node].list_client_requests();
                let back = (usize::from(which) / 3 % 8).saturating_sub(5);
                if let Some(place) = requests.len().checked_sub(back + 1) {
                    let (_, request_id, request) = requests[place];
                    if let Some(response) = self.execute_request(request) {
                        self.responses.push((node, request_id, response));
                    }
                }
            }
            RandomEvent::Response(which) => {
                let back = (usize::from(which) % 8).saturating_sub(4);
                if let Some(place) = self.responses.len().checked_sub(back + 1) {
                    self.deliver_response(place);
                }
            }
            RandomEvent::Timer(which) => {
                self.nodes[usize::from(which) % 3]
                    .call_supervisor_client(SupervisorClient::on_timer);
            }
            RandomEvent::Read(which) => {
                let node = usize::from(which) % 3;
                self.read_started_at[node] = Some(self.assignments.len());
                self.nodes[node].call_supervisor_client(SupervisorClient::request_assignment);
            }
            RandomEvent::Change(which) => {
                let node = usize::from(which) % 3;
                let from = self.known[node];
                let to = from.with_next_epoch(Some(NodeId(node as u32)), from.in_sync);
                self.nodes[node].call_supervisor_client(|client, ctx| {
                    client.compare_and_swap_assignment(from, to, ctx);
                });
            }
            RandomEvent::EndSessions => {
                for _ in 0..4 {
                    self.group.sessions.open_session();
                }
            }
        }
    }

    fn execute_request(&mut self, request: KvRequest) -> Option<KvResponse> {
        let response = match request {
            KvRequest::OpenSession => KvResponse::Opened(self.group.sessions.open_session()),
            KvRequest::Read { key } => KvResponse::Done(self.group.read(key)),
            KvRequest::Propose(command) => self.group.apply(&command)?,
        };

        if let KvAnswer::Value(Some(value)) = self.group.read(REGISTER) {
            let current = Assignment::decode_roles(value);
            if self.assignments.last() != Some(&current) {
                self.assignments.push(current);
            }
        }

        Some(response)
    }

    fn deliver_response(&mut self, place: usize) {
        let (node, request_id, response) = self.responses[place];
        let is_read = matches!(response, KvResponse::Done(KvAnswer::Value(_)));
        let change = self.nodes[node].client.change.map(|(to, _)| to);
        let result = self.nodes[node]
            .call_supervisor_client(|client, ctx| client.on_response(request_id, response, ctx));
        let Some(assignment) = result else { return };
        self.completed += 1;

        let place = self.assignments.iter().position(|one| *one == assignment);
        let place = place.expect("clients learn only assignments that were in the register");
        if is_read {
            let started_at = self.read_started_at[node].take().unwrap_or(0);
            assert!(
                place + 1 >= started_at,
                "a read returns no assignment that was replaced before its start"
            );
        } else {
            assert_eq!(change, Some(assignment));
        }

        self.known[node] = assignment;
    }
}

#[test]
fn clients_tolerate_delayed_and_duplicated_messages() {
    let mut generator = Gen::from_size_and_seed(400, 1);
    let mut completed = 0;
    let mut changes = 0;
    for _ in 0..1_000 {
        let mut simulation = Simulation::new();
        for event in Vec::<RandomEvent>::arbitrary(&mut generator) {
            simulation.execute_event(event);
        }

        let revisions = simulation.assignments.windows(2);
        let are_consecutive = revisions
            .into_iter()
            .all(|two| two[1].revision == two[0].revision + 1);
        assert!(
            are_consecutive,
            "each change replaces the latest assignment: {:?}",
            simulation.assignments
        );
        completed += simulation.completed;
        changes += simulation.assignments.len() - 1;
    }

    assert!(
        completed > 1_000 && changes > 500,
        "{completed} completed, {changes} changes"
    );
}

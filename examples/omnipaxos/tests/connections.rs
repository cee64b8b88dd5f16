//! Nodes notice broken connections.

#[path = "../src/connection.rs"]
mod connection;

use connection::{Connection, Header};

/// Returns whether the receiver has a new connection, and whether it accepts the message.
fn receive(receiver: &mut Connection, header: Header) -> (bool, bool) {
    (
        receiver.reconnect_if_broken(header),
        receiver.accept(header),
    )
}

#[test]
fn both_nodes_reconnect_after_a_lost_message() {
    let [mut a, mut b] = [Connection::new(0); 2];
    let first = a.create_header();
    assert_eq!(receive(&mut b, first), (false, true));
    assert_eq!(receive(&mut b, first), (false, false), "a copy");

    let late = b.create_header();
    let _lost = a.create_header();
    assert_eq!(receive(&mut b, a.create_header()), (true, false));
    assert_eq!(
        receive(&mut b, a.create_header()),
        (false, false),
        "a still uses the broken connection"
    );
    assert_eq!(receive(&mut a, b.create_header()), (true, true));
    assert_eq!(receive(&mut a, late), (false, false));
    assert_eq!(receive(&mut b, a.create_header()), (false, true));
}

#[test]
fn restarted_node_discards_messages_to_its_previous_incarnation() {
    let [mut a, mut b] = [Connection::new(0); 2];
    assert_eq!(receive(&mut a, b.create_header()), (false, true));
    let reply = a.create_header();
    b = Connection::new(1);
    assert_eq!(receive(&mut b, reply), (true, false));
    assert_eq!(receive(&mut a, b.create_header()), (true, true));
    assert_eq!(receive(&mut b, a.create_header()), (false, true));
}

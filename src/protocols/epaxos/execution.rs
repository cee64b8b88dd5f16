//! Executes committed commands in an order that all nodes share (SOSP 2013, §4.3.2).
//!
//! A command waits until all that it transitively depends on is committed. The strongly connected
//! components of this graph then run with their dependencies first, each in the order of its ids.
//! Clients get their response after the execution, so the order needs no sequence numbers.

use petgraph::algo::kosaraju_scc;
use petgraph::graph::DiGraph;

use super::instance::{Command, Frontier, InstanceId};
use super::message::Response;
use super::monitor::Event;
use super::node::{EPaxos, OpenRequest};
use crate::base::HashTable;
use crate::process::{Context, WaitReason};

/// The instance for whose commit or execution a command waits.
struct Blocker(InstanceId);

impl EPaxos {
    pub(super) fn execute_after_commit(&mut self, id: InstanceId, ctx: &mut Context<Self>) {
        let mut woken = std::mem::take(&mut self.log.entry(id).waiters);
        self.try_to_execute(id, &mut woken, ctx);

        while let Some(next) = woken.pop() {
            self.try_to_execute(next, &mut woken, ctx);
        }

        if !self.log.is_executed(id) {
            self.log.advance_frontiers(id.leader);

            if let Some(command) = self.log.entry(id).instance.decision.command
                && let Some(request) = self.find_open_request(id, &command)
            {
                request.commit = Some(ctx.cause());
            }
        }
    }

    /// Follows a restart or a received snapshot.
    pub(super) fn execute_all(&mut self, ctx: &mut Context<Self>) {
        let entries = self.log.list_after(self.log.executed);
        let committed = entries.filter(|(_, entry)| entry.instance.is_committed());

        // Row by row, the first commands would each search much of the log.
        let mut ids: Vec<InstanceId> = committed.map(|(id, _)| id).collect();
        // Unlike `sort_unstable`, this function only merges the rows.
        ids.sort();

        for id in ids {
            self.execute_after_commit(id, ctx);
        }
    }

    fn try_to_execute(
        &mut self,
        id: InstanceId,
        woken: &mut Vec<InstanceId>,
        ctx: &mut Context<Self>,
    ) {
        if self.log.is_executed(id) {
            return;
        }

        let done = self.log.executed;
        let decision = &self.log.entry(id).instance.decision;
        let Some(command) = decision.command else {
            return self.execute(id, 1, woken, ctx);
        };

        let key = command.operation.key();
        let executed = self.store.find_executed(key).all;
        if executed.union(&done).covers(&decision.deps) || executed.contains(id) {
            return self.execute(id, 1, woken, ctx);
        }

        match self.find_components(id, key, &executed) {
            Ok(components) => {
                for component in components {
                    for member in &component {
                        self.execute(*member, component.len(), woken, ctx);
                    }
                }
            }
            Err(Blocker(blocker)) => self.log.entry(blocker).waiters.push(id),
        }
    }

    /// Returns the unexecuted commands that `root` needs, in the order of their execution.
    fn find_components(
        &self,
        root: InstanceId,
        key: u32,
        executed: &Frontier,
    ) -> Result<Vec<Vec<InstanceId>>, Blocker> {
        let find_deps = |id| {
            let entry = self
                .log
                .get(id)
                .expect("the log has each unexecuted commit");
            &entry.instance.decision.deps
        };

        // Only the first command of a row searches. If `root` is in its component, it finds `root`.
        let previous = InstanceId::new(root.leader, find_deps(root).get(root.leader));
        if let Some(previous) = self.resolve_dependency(previous, key, executed)? {
            return Err(Blocker(previous));
        }

        let mut graph = DiGraph::<InstanceId, ()>::with_capacity(32, 128);
        let mut vertices = HashTable::with_capacity(32);
        let mut unvisited = vec![graph.add_node(root)];
        vertices.insert(root, unvisited[0]);

        while let Some(vertex) = unvisited.pop() {
            for last in find_deps(graph[vertex]).iter() {
                let Some(dependency) = self.resolve_dependency(last, key, executed)? else {
                    continue;
                };

                let target = *vertices.get_or_insert_with(dependency, || {
                    let added = graph.add_node(dependency);
                    unvisited.push(added);
                    added
                });
                graph.add_edge(vertex, target, ());
            }
        }

        // Unlike `tarjan_scc`, this function needs no stack frame for each link of a chain.
        let mut components = Vec::new();
        for component in kosaraju_scc(&graph) {
            let mut ids: Vec<InstanceId> = component.iter().map(|vertex| graph[*vertex]).collect();
            if !self.config.bugs.leaves_cycles_unsorted {
                ids.sort_unstable();
            }
            components.push(ids);
        }

        Ok(components)
    }

    /// Returns the latest unexecuted command with `key` in the row of `last`, up to `last`. That is
    /// `last` itself, unless a no-op has replaced it and its link to the previous command.
    fn resolve_dependency(
        &self,
        last: InstanceId,
        key: u32,
        executed: &Frontier,
    ) -> Result<Option<InstanceId>, Blocker> {
        let done = executed
            .get(last.leader)
            .max(self.log.executed.get(last.leader));

        for number in (done + 1..=last.number).rev() {
            let id = InstanceId::new(last.leader, number);
            let instance = &self.log.get(id).ok_or(Blocker(id))?.instance;

            match instance.operation() {
                Some(operation) if operation.key() != key => {}
                _ if !instance.is_committed() => return Err(Blocker(id)),
                Some(_) => return Ok(Some(id)),
                None if self.config.bugs.stops_at_no_op => break,
                None => {}
            }
        }

        Ok(None)
    }

    fn execute(
        &mut self,
        id: InstanceId,
        component: usize,
        woken: &mut Vec<InstanceId>,
        ctx: &mut Context<Self>,
    ) {
        let entry = self.log.entry(id);
        assert!(entry.instance.is_committed(), "{id:?} is committed");

        entry.is_executed = true;
        woken.append(&mut entry.waiters);

        let command = entry.instance.decision.command;
        self.log.advance_frontiers(id.leader);

        let Some(command) = command else {
            return self.store.no_ops.insert(id);
        };

        // A snapshot can include the command already.
        let register = self.store.register(command.operation.key());
        if register.executed.all.contains(id) {
            return;
        }

        let after = register.executed.writes;
        let answer = register.execute(id, &command);
        ctx.observe(Event::Executed {
            id,
            after,
            component: component as u32,
        });

        if let Some(answer) = answer
            && let Some(request) = self.find_open_request(id, &command)
        {
            if let Some(commit) = request.commit {
                ctx.resume_cause(commit, WaitReason::OtherWork);
            }

            ctx.reply(command.client, command.id, Response::Done(answer));
            self.requests.remove(&(command.client, command.id.lane()));
        }
    }

    pub(super) fn find_open_request(
        &mut self,
        id: InstanceId,
        command: &Command,
    ) -> Option<&mut OpenRequest> {
        let request = self
            .requests
            .get_mut(&(command.client, command.id.lane()))?;
        (request.instance == id).then_some(request)
    }
}

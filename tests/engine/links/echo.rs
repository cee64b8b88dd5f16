//! A node with a service time and Poisson arrivals is an M/D/1 queue.

use super::*;
use atropos::process::{Client, ClientContext, ClientTimer};

/// Responds to every request immediately.
#[derive(Clone, Debug)]
struct Echo;

impl Process for Echo {
    type Config = ();
    type Message = Infallible;
    type Record = Infallible;
    type Request = u64;
    type Response = u64;
    type Admin = Infallible;
    type Observation = ();
    type Timer = ();

    fn start((): &(), _: Boot<Infallible>, _: &mut Context<Self>) -> Self {
        Echo
    }

    fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        request: u64,
        ctx: &mut Context<Self>,
    ) {
        ctx.reply(client, id, request);
    }

    fn on_message(&mut self, _: NodeId, message: Infallible, _: &mut Context<Self>) {
        match message {}
    }

    fn on_timer(&mut self, (): (), _: &mut Context<Self>) {}

    fn on_admin(&mut self, command: Infallible, _: &mut Context<Self>) {
        match command {}
    }

    fn on_durable(&mut self, _: Ticket, _: Result<(), DiskError>, _: &mut Context<Self>) {}
}

/// A client that sends requests as a Poisson process and does not wait for responses.
#[derive(Clone, Debug)]
struct Poisson {
    gap: SimDuration,
}

/// The total latency and the number of responses.
#[derive(Default)]
struct ResponseTimes {
    total_ns: u64,
    responses: u64,
}

impl Observer<Echo> for ResponseTimes {
    fn on_happening(&mut self, now: SimTime, happening: &Happening<Echo>) {
        if let Happening::Response { response, .. } = happening {
            self.total_ns += now.as_ns() - **response;
            self.responses += 1;
        }
    }
}

impl Poisson {
    fn schedule_next(&self, ctx: &mut ClientContext<Echo>) {
        let gap = Latency::Exponential {
            min: SimDuration::ZERO,
            mean: self.gap,
        };
        let after = gap.sample(&mut ctx.random());
        ctx.set_timer(ClientTimer(0), after);
    }
}

impl Client<Echo> for Poisson {
    fn start(&mut self, ctx: &mut ClientContext<Echo>) {
        self.schedule_next(ctx);
    }

    fn on_timer(&mut self, _: ClientTimer, ctx: &mut ClientContext<Echo>) {
        let now = ctx.now().as_ns();
        ctx.send(NodeId(0), RequestId(now), now);
        self.schedule_next(ctx);
    }

    fn on_response(&mut self, _: NodeId, _: RequestId, _: u64, _: &mut ClientContext<Echo>) {}
}

/// Pollaczek–Khinchine formula: with service time s and load r, the mean wait is r·s / 2(1 - r).
fn check_md1_wait(requests: u64) {
    for load in [0.3, 0.6, 0.8] {
        let service = US(100);
        let travel = MS(2);
        let gap = SimDuration::from_ns((service.as_ns() as f64 / load) as u64);
        let config = WorldConfig {
            network: NetworkConfig {
                links: constant(2),
                ..NetworkConfig::default()
            },
            service_time: service,
            ..WorldConfig::new(Seed(1), 1)
        };
        let mut world: World<Echo, Poisson> = World::new(config, (), vec![Poisson { gap }]);
        let mut times = ResponseTimes::default();
        let end = SimTime::from_ns(requests * gap.as_ns());
        assert!(world.run_until(end, u64::MAX, &mut times));

        let round = times.total_ns as f64 / times.responses as f64;
        let waited = round - (travel + travel + service).as_ns() as f64;
        let expected = load * service.as_ns() as f64 / (2.0 * (1.0 - load));
        assert_near(
            &format!("wait in ns under load {load}"),
            waited,
            expected,
            0.02,
        );
    }
}

#[test]
#[ignore = "slow tier"]
fn node_with_service_time_is_an_md1_queue() {
    check_md1_wait(400_000);
}

#[test]
#[ignore = "takes millions of requests"]
fn node_is_an_md1_queue_over_3_million_requests() {
    check_md1_wait(3_000_000);
}

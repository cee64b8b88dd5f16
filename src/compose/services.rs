//! Converts the services of a Compose project into those of a scenario.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::rc::Rc;

use super::Problem;
use super::forms::split_words;
use super::keys::{NO_LIMITS, ONE_NETWORK, ONLY_FOR_DOCKER, Treatment, find_treatment};
use super::project::{Project, find_service, refer_to};
use super::variables::Origin;
use super::yaml::{Node, Value};
use crate::base::keys::quote_input;
use crate::guest::{FileFormat, Program, check_host_name, convert_healthcheck, parse_signal};

const HEALTHY: &str = "service_healthy";
const COMPLETED: &str = "service_completed_successfully";
const STARTED: &str = "service_started";
const FIXED_ADDRESS: &str =
    "atropos chooses the addresses: remove this one, and use the name of the service";

pub(super) struct System {
    pub(super) services: Vec<Service>,
    pub(super) warnings: Vec<Problem>,
}

/// No text is a template yet, but some have the placeholders of variables.
#[derive(Default)]
pub(super) struct Service {
    pub(super) name: String,
    pub(super) image: String,
    pub(super) is_built: bool,
    pub(super) hosts: u32,
    /// `None` keeps that of the image.
    pub(super) entrypoint: Option<Vec<String>>,
    /// An empty one keeps that of the image, unless the service has its own entrypoint.
    pub(super) command: Vec<String>,
    pub(super) is_job: bool,
    /// The commands of `post_start`.
    pub(super) form: Vec<Vec<String>>,
    /// An empty command stands for that of the image.
    pub(super) health: Option<Vec<String>>,
    pub(super) depends_on: BTreeSet<String>,
    pub(super) restarts: bool,
    pub(super) environment: BTreeMap<String, String>,
    pub(super) aliases: BTreeSet<String>,
    /// The keys of the scenario whose value is one text.
    pub(super) texts: Vec<(&'static str, String)>,
    pub(super) mounts: BTreeMap<String, String>,
    pub(super) files: BTreeMap<String, String>,
    /// The secrets among the `mounts`.
    pub(super) secret_files: Vec<Origin>,
    /// The first port within the container that is published.
    pub(super) port: Option<u16>,
    /// The keys without a meaning, by their reason.
    pub(super) meaningless: BTreeMap<&'static str, Vec<String>>,
}

pub(super) struct Converter<'a> {
    pub(super) project: &'a Project,
    /// That of the scenario.
    pub(super) folder: &'a Path,
    pub(super) warnings: Vec<Problem>,
    pub(super) refusals: Vec<Problem>,
    /// For each service, the conditions under which others wait for it.
    conditions: BTreeMap<&'a str, BTreeSet<&'a str>>,
    /// The known results of `list_awaited_services`. Their number of paths can double with each service.
    awaited: BTreeMap<String, BTreeSet<String>>,
}

/// The error has all that the user must change.
pub(super) fn convert(project: &Project, folder: &Path) -> Result<System, Vec<Problem>> {
    let mut converter = Converter {
        project,
        folder,
        warnings: Vec::new(),
        refusals: Vec::new(),
        conditions: BTreeMap::new(),
        awaited: BTreeMap::new(),
    };
    (converter.collect_conditions()).map_err(|problem| vec![problem])?;

    let mut services = Vec::new();
    let mut places = Vec::new();
    for (name, node) in converter.list_services().map_err(|problem| vec![problem])? {
        match converter.convert_service(name, node) {
            Ok(service) => {
                services.push(service);
                places.push(&node.place);
            }
            Err(problem) => converter.refusals.push(problem),
        }
    }

    if let Some(index) = find_blocked_service(&services).filter(|_| converter.refusals.is_empty()) {
        let name = quote_input(&services[index].name);
        let message = format!("{name} could never start, because `depends_on` leads into a circle");
        return Err(vec![places[index].complain(message)]);
    }

    if converter.refusals.is_empty() && services.iter().all(|service| service.is_job) {
        let problem = project
            .root
            .place
            .complain("expected a service that runs, below `services`");
        return Err([converter.project.warnings.clone(), vec![problem]].concat());
    }

    match converter.refusals.is_empty() {
        true => Ok(System {
            services,
            warnings: converter.warnings,
        }),
        false => Err(converter.refusals),
    }
}

fn find_blocked_service(services: &[Service]) -> Option<usize> {
    let mut blocked = BTreeSet::from_iter(services.iter().map(|service| &service.name));

    while let Some(next) = services.iter().find(|service| {
        blocked.contains(&service.name)
            && !service.depends_on.iter().any(|one| blocked.contains(one))
    }) {
        blocked.remove(&next.name);
    }
    services
        .iter()
        .position(|service| blocked.contains(&service.name))
}

pub(super) fn count_hosts(service: &Node) -> Result<u32, Problem> {
    let replicas = service
        .find("deploy")
        .and_then(|deploy| deploy.find("replicas"));
    let Some(node) = replicas.or(service.find("scale")) else {
        return Ok(1);
    };

    let max = Program::MAX_NODES;
    let count = node.read_text()?.parse().ok().filter(|count| *count <= max);
    count.ok_or_else(|| {
        node.place
            .complain(format!("expected a number from 0 to {max}"))
    })
}

impl<'a> Converter<'a> {
    /// Lists those that have a host.
    pub(super) fn list_services(&self) -> Result<Vec<(&'a String, &'a Node)>, Problem> {
        let mut running = Vec::new();

        for (name, node) in self.project.root.list_entries("services")? {
            if self.project.active.contains(name) && count_hosts(node)? > 0 {
                running.push((name, node));
            }
        }
        Ok(running)
    }

    fn convert_service(&mut self, name: &str, node: &Node) -> Result<Service, Problem> {
        let conditions = self.conditions.get(name).cloned().unwrap_or_default();
        let read_words = |key| node.find(key).map(Node::read_texts).transpose();

        let mut service = Service {
            name: name_service(name),
            image: self.name_image(name, node)?,
            is_built: node.find("build").is_some(),
            hosts: count_hosts(node)?,
            entrypoint: read_words("entrypoint")?,
            command: read_words("command")?.unwrap_or_default(),
            is_job: conditions.contains(COMPLETED),
            depends_on: self.list_awaited_services(node, &mut vec![name.to_owned()])?,
            environment: self.read_environment(node)?,
            port: node.find("ports").map_or(Ok(None), find_first_port)?,
            ..Service::default()
        };
        if service.is_job {
            service.hosts = 1;
        }

        self.sort_keys(node, &mut service)?;
        self.convert_names(name, node, &mut service)?;
        self.convert_networks(node, &mut service)?;
        self.convert_mounts(node, &mut service)?;

        self.convert_hooks(node, &mut service)?;
        convert_process(node, &mut service)?;
        convert_health(node, conditions.contains(HEALTHY), &mut service)?;
        Ok(service)
    }

    fn sort_keys(&mut self, node: &Node, service: &mut Service) -> Result<(), Problem> {
        for (key, value) in node.read_map()? {
            match find_treatment(key, value) {
                Ok(_) if value.is_null() => {}
                Ok(Treatment::Converted) => {}
                Ok(Treatment::Meaningless(why)) => service.ignore(key, why),
                Ok(Treatment::Refused(why)) => self
                    .refusals
                    .push(value.place.complain(format!("`{key}`: {why}"))),
                Err(problem) => self.refusals.push(problem),
            }
        }

        for (key, _) in node.list_entries("deploy")? {
            match &key[..] {
                "replicas" | "restart_policy" => {}
                "resources" => service.ignore("deploy.resources", NO_LIMITS),
                _ => service.ignore(&format!("deploy.{key}"), ONLY_FOR_DOCKER),
            }
        }
        Ok(())
    }

    fn convert_hooks(&mut self, node: &Node, service: &mut Service) -> Result<(), Problem> {
        for hook in node
            .find("post_start")
            .into_iter()
            .flat_map(Node::list_items)
        {
            let command = hook.find("command");
            let command =
                command.ok_or_else(|| hook.place.complain("expected the key `command`"))?;

            service.form.push(match &command.value {
                Value::Text(line) => split_words(line, command, &mut self.warnings)?,
                _ => command.read_texts()?,
            });

            let message = "the command runs only at the first start of the first host, with the user, the folder \
                           and the variables of its service";
            self.warnings.push(command.place.complain(message));
        }
        Ok(())
    }

    fn name_image(&self, name: &str, node: &Node) -> Result<String, Problem> {
        match (
            node.find_text("image")?.filter(|image| !image.is_empty()),
            node.find("build"),
        ) {
            (Some(image), _) => Ok(image.to_owned()),
            (None, Some(_)) => Ok(format!("{}-{name}", self.project.name)),
            (None, None) => Err((node.place).complain(format!(
                "the service {} needs `image` or `build`",
                quote_input(name)
            ))),
        }
    }

    /// `environment` precedes the files, and a later file an earlier one.
    fn read_environment(&mut self, node: &Node) -> Result<BTreeMap<String, String>, Problem> {
        let variables = &self.project.variables;
        let mut of_files = BTreeMap::new();

        for link in node.find("env_file").into_iter().flat_map(Node::list_items) {
            let file: Rc<Path> = Path::new(link.find_text("path")?.unwrap_or_default()).into();
            if link.has_flag("required", false) && !file.exists() {
                continue;
            }

            let format = match link.find_text("format")? {
                Some("raw") => FileFormat::Raw,
                _ => FileFormat::Usual,
            };
            let result =
                variables.read_definitions((&file, format), &mut of_files, &mut self.warnings);
            result.map_err(|problem| refer_to(link, problem))?;
        }

        let mut all = BTreeMap::new();
        for (name, variable) in of_files {
            all.insert(name, variables.refer_to(&variable, &node.place));
        }

        for (name, value) in node.list_entries("environment")? {
            if name.is_empty() || name.contains(['=', '\0']) {
                return Err(value
                    .place
                    .complain(format!("{} is no name of a variable", quote_input(name))));
            }

            match (&value.value, variables.known.get(name)) {
                (Value::Null, _) if value.replaces => {}
                (Value::Null, Some(own)) => {
                    all.insert(name.clone(), variables.refer_to(own, &value.place));
                }
                (Value::Null, None) => {
                    all.remove(name);
                }
                _ => {
                    all.insert(name.clone(), value.read_text()?.to_owned());
                }
            }
        }
        Ok(all)
    }

    /// Lists each service that `node` depends on and that runs, with its condition.
    fn list_dependencies(&self, node: &'a Node) -> Result<Vec<(&'a str, &'a str)>, Problem> {
        let mut links = Vec::new();
        for link in node.find("links").into_iter().flat_map(Node::list_items) {
            links.push((
                link.read_text()?.split(':').next().unwrap_or_default(),
                link,
            ));
        }

        let entries = node.list_entries("depends_on")?.into_iter();
        let entries = entries.filter(|(_, link)| !(link.replaces && link.is_null()));

        let mut all = Vec::new();
        for (name, link) in entries
            .map(|(name, link)| (name.as_str(), link))
            .chain(links)
        {
            let is_active = self.project.active.iter().any(|active| active == name);
            if !is_active && link.has_flag("required", false) {
                continue;
            }

            let other = find_service(&self.project.root, name, &link.place)?;
            let condition = link.find_text("condition")?.unwrap_or(STARTED);
            if !is_active {
                return Err(link.place.complain(format!(
                    "the service `{name}` is left out: add its `--profile`"
                )));
            }
            if ![STARTED, HEALTHY, COMPLETED].contains(&condition) {
                return Err(link.place.complain(format!(
                    "expected the condition {STARTED}, {HEALTHY} or {COMPLETED}"
                )));
            }

            if count_hosts(other)? > 0 {
                all.push((name, condition));
            }
        }
        Ok(all)
    }

    /// The conversion of a service reports the mistakes in its dependencies.
    fn collect_conditions(&mut self) -> Result<(), Problem> {
        for (_, node) in self.list_services()? {
            for (name, condition) in self.list_dependencies(node).unwrap_or_default() {
                self.conditions.entry(name).or_default().insert(condition);
            }
        }
        Ok(())
    }

    /// In a scenario, `depends_on` waits for all that a service has. So to wait only for the start of
    /// one with a health check, a service waits for what that one waits for. `way` has led to `node`.
    fn list_awaited_services(
        &mut self,
        node: &Node,
        way: &mut Vec<String>,
    ) -> Result<BTreeSet<String>, Problem> {
        let last = way[way.len() - 1].clone();
        if let Some(known) = self.awaited.get(&last) {
            return Ok(known.clone());
        }

        let own = find_service(&self.project.root, &last, &node.place)?;
        let mut awaited = BTreeSet::new();

        for (name, condition) in self.list_dependencies(own)? {
            if way.iter().any(|earlier| earlier == name) {
                let circle = way.join("`, which waits for `");
                return Err(node.place.complain(format!(
                    "no service could start first: `{circle}` waits for `{name}`"
                )));
            }

            let others = &self.conditions[name];
            if condition != STARTED || others.iter().all(|other| *other == STARTED) {
                awaited.insert(name_service(name));
                continue;
            }

            way.push(name.to_owned());
            awaited.extend(self.list_awaited_services(node, way)?);
            way.pop();
        }

        self.awaited.insert(last, awaited.clone());
        Ok(awaited)
    }

    fn convert_names(
        &mut self,
        name: &str,
        node: &Node,
        service: &mut Service,
    ) -> Result<(), Problem> {
        check_host_name(&service.name, false).map_err(|why| node.place.complain(why))?;

        let mut names = vec![(name.to_owned(), node)];
        for key in ["container_name", "hostname"] {
            if let Some(own) = node.find(key) {
                names.push((own.read_text()?.to_owned(), own));
            }
        }

        if let Some(domain) = node.find("domainname") {
            let host = node.find_text("hostname")?.unwrap_or(name);
            names.push((format!("{host}.{}", domain.read_text()?), domain));
        }

        for (_, network) in node.list_entries("networks")? {
            for alias in network
                .find("aliases")
                .into_iter()
                .flat_map(Node::list_items)
            {
                names.push((alias.read_text()?.to_owned(), alias));
            }
        }

        let all = self.list_services()?;
        for link in all
            .iter()
            .filter_map(|(_, other)| other.find("links"))
            .flat_map(Node::list_items)
        {
            let alias = link
                .read_text()?
                .split_once(':')
                .filter(|(target, _)| *target == name);
            names.extend(alias.map(|(_, alias)| (alias.to_owned(), link)));
        }

        for (alias, source) in names
            .into_iter()
            .filter(|(alias, _)| !alias.eq_ignore_ascii_case(&service.name))
        {
            let is_taken = all
                .iter()
                .any(|(other, _)| *other != name && other.eq_ignore_ascii_case(&alias));
            let taken =
                is_taken.then(|| format!("{}: another service has this name", quote_input(&alias)));

            match check_host_name(&alias, true).err().or(taken) {
                Some(why) => self.warnings.push(
                    source
                        .place
                        .complain(format!("the host lacks the name {why}")),
                ),
                None => {
                    service.aliases.insert(alias);
                }
            }
        }

        let hostname = node
            .find_text("hostname")?
            .and_then(|name| service.aliases.take(name));
        service
            .texts
            .extend(hostname.map(|name| ("hostname", name)));
        Ok(())
    }

    fn convert_networks(&mut self, node: &Node, service: &mut Service) -> Result<(), Problem> {
        for (_, network) in node.list_entries("networks")? {
            let addresses = ["ipv4_address", "ipv6_address"].map(|key| network.find(key));
            for address in addresses.into_iter().flatten() {
                self.refusals.push(address.place.complain(FIXED_ADDRESS));
            }

            if network.find("aliases").is_none() {
                service.ignore("networks", ONE_NETWORK);
            }
        }

        for (name, address) in node.list_entries("extra_hosts")? {
            match name.ends_with("host-gateway") || address.read_text() == Ok("host-gateway") {
                true => service.ignore(
                    "extra_hosts",
                    "a host reaches nothing outside the simulation",
                ),
                false => self.refusals.push(address.place.complain(FIXED_ADDRESS)),
            }
        }

        for key in ["network_mode", "ipc", "pid"] {
            let Some(mode) = node.find(key) else {
                continue;
            };

            let has_neighbours = key == "network_mode" && self.list_services()?.len() > 1;
            match mode.read_text()? {
                text if text.contains(':') || (text == "host" && has_neighbours) => {
                    let message = format!(
                        "`{key}`: each service has its own host, with an address that atropos chooses: remove the \
                         key, and use the names of the services"
                    );
                    self.refusals.push(mode.place.complain(message));
                }
                _ => service.ignore(key, "each service has its own host"),
            }
        }
        Ok(())
    }
}

impl Service {
    fn ignore(&mut self, key: &str, why: &'static str) {
        let keys = self.meaningless.entry(why).or_default();
        if !keys.iter().any(|known| known == key) {
            keys.push(key.to_owned());
        }
    }
}

/// Only an alias can have dots.
fn name_service(name: &str) -> String {
    name.replace('.', "-")
}

/// A port has a form such as `127.0.0.1:8080-8081:80-81/tcp`.
fn find_first_port(ports: &Node) -> Result<Option<u16>, Problem> {
    let mut first = None;

    for entry in ports.list_items() {
        let text = entry.find("target").unwrap_or(entry).read_text()?;
        let inner = text.rsplit(':').next().unwrap_or_default();
        let number = inner.split(['-', '/']).next().unwrap_or_default().parse();

        let number = number.map_err(|_| entry.place.complain("expected a port up to 65535"))?;
        first = first.or(Some(number));
    }
    Ok(first)
}

fn convert_process(node: &Node, service: &mut Service) -> Result<(), Problem> {
    for (key, own_key) in [
        ("user", "user"),
        ("working_dir", "working_folder"),
        ("stop_signal", "stop_signal"),
    ] {
        let text = node.find_text(key)?.filter(|text| !text.is_empty());
        service
            .texts
            .extend(text.map(|text| (own_key, text.to_owned())));
    }

    if let Some(signal) = node.find("stop_signal") {
        parse_signal(signal.read_text()?)
            .ok_or_else(|| signal.place.complain("expected a signal, such as SIGINT"))?;
    }

    let policy = node
        .find("deploy")
        .and_then(|deploy| deploy.find("restart_policy"));
    let restarts = match (policy, node.find_text("restart")?) {
        (Some(policy), _) => policy.find_text("condition")? != Some("none"),
        (None, restart) => !matches!(restart, None | Some("no" | "false" | "")),
    };

    // A job is repeated in any case.
    service.restarts = restarts && !service.is_job;
    Ok(())
}

fn convert_health(node: &Node, is_awaited: bool, service: &mut Service) -> Result<(), Problem> {
    let check = node.find("healthcheck");
    if !is_awaited || service.is_job {
        if check.is_some() {
            service.ignore("healthcheck", "no service waits for it");
        }
        return Ok(());
    }

    let Some(test) = check.and_then(|check| check.find("test")) else {
        service.health = Some(Vec::new());
        return Ok(());
    };

    let words = match &test.value {
        Value::Text(line) => vec!["CMD-SHELL".to_owned(), line.clone()],
        _ => test.read_texts()?,
    };
    let command = convert_healthcheck(&words);

    if command.is_empty() || check.is_some_and(|check| check.has_flag("disable", true)) {
        return Err(test.place.complain(
            "a service waits for this check: expected `CMD` or `CMD-SHELL`, and a command",
        ));
    }
    service.health = Some(command);
    Ok(())
}

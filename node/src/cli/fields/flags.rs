//! The fields of a message as options of the command line, named and described as in the protocol. A new field needs no
//! code here.

use std::marker::PhantomData;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::error::Error;
use clap::{Arg, ArgAction, ArgMatches, Command, FromArgMatches};
use prost::{Message, Name};
use serde_json::Value;
use taskstore_api::Method;

use super::{Setting, Values, message};
use server::json::read_parameters;
use server::protocol::{self, Field, Kind};

/// Which fields of a message a command has.
pub trait Options: Clone + Send + Sync + 'static {
    type Of: Message + Name + Default;
    /// Fields that are given by their place, and not by name.
    const PLACES: &[&str] = &[];
    /// Fields that the command lacks, or has in its own way.
    const WITHOUT: &[&str] = &[];
    /// The option without which the others mean nothing.
    const NEEDED: Option<&str> = None;
    /// Whether names and values are those of files: `--keep 2d` instead of `--keep-ms 172800000`.
    const AS_IN_FILES: bool = false;
}

/// The options of a command that makes one call. The ids and names that the call is about are given by their place.
pub type Request<Q> = Fields<Call<Q>>;

#[derive(Debug, Clone)]
pub struct Call<Q>(PhantomData<Q>);

impl<Q: Method + Name> Options for Call<Q> {
    type Of = Q;
    const PLACES: &[&str] = &["id", "name", "queue", "queues"];
    /// `key` names the lease of a record, and `--full` sets the view.
    const WITHOUT: &[&str] = &["key", "view", "min_revision"];
}

/// The values that a command line gives to the fields of a message.
#[derive(Debug, Clone)]
pub struct Fields<O> {
    pub given: Values,
    of: PhantomData<O>,
}

impl<O: Options> Fields<O> {
    /// Returns the message, with the namespace if it has one.
    pub fn message(&self, namespace: &str) -> anyhow::Result<O::Of> {
        let mut values = self.given.clone();
        if protocol::message(O::Of::NAME).field("namespace").is_some() {
            values.insert("namespace".to_owned(), namespace.into());
        }
        message(&values)
    }
}

fn fields<O: Options>() -> impl Iterator<Item = &'static Field> {
    let fields = protocol::message(O::Of::NAME).fields.iter();
    fields.filter(|field| field.name != "namespace" && !O::WITHOUT.contains(&field.name))
}

/// Returns the names by which clap knows the options of a message.
pub fn names<O: Options>() -> impl Iterator<Item = &'static str> {
    fields::<O>().map(|field| field.name)
}

/// Returns the name of an option. Where there may be several values, the option names a single one.
fn option(field: &Field) -> String {
    let name = field.name.replace('_', "-");
    match name.strip_suffix('s') {
        Some(single) if field.is_list => single.to_owned(),
        _ if name == "lease-token" => "token".to_owned(),
        _ => name,
    }
}

fn argument<O: Options>(field: &'static Field) -> Arg {
    let name = field.name;
    let argument = Arg::new(name).help(field.about.trim_end_matches('.'));
    if O::AS_IN_FILES {
        let setting = Setting::of(protocol::message(O::Of::NAME), field);
        return argument
            .long(setting.name().replace('_', "-"))
            .value_name(setting.form())
            .value_parser(move |text: &str| setting.read(text));
    }
    let is_place = O::PLACES.contains(&name);
    let argument = match is_place {
        true => argument.required(true),
        false => argument.long(option(field)).required(field.is_required),
    };
    let argument = match O::NEEDED.filter(|needed| *needed != name) {
        Some(needed) => argument.requires(needed),
        None => argument,
    };
    if is_switch::<O>(field) {
        return argument.action(ArgAction::SetTrue);
    }
    let argument = match field.is_list {
        true if is_place => argument.num_args(1..),
        true => argument.action(ArgAction::Append),
        false => argument,
    };
    let argument = argument.value_name(option(field).replace('-', "_").to_uppercase());
    if let Kind::Name(names) = &field.kind {
        let names = names.all().into_iter().map(str::to_lowercase);
        let names = PossibleValuesParser::new(names);
        return argument.value_parser(names.map(|name| Value::from(name.to_uppercase())));
    }
    argument.value_parser(move |text: &str| {
        let text = match field.kind {
            Kind::Bytes { .. } => STANDARD.encode(text),
            _ => text.to_owned(),
        };
        let one = [(field.name.to_owned(), text.clone())];
        let read = read_parameters(protocol::message(O::Of::NAME), &[], &one);
        read.map(|_| Value::from(text))
            .map_err(|problem| problem.detail)
    })
}

fn is_switch<O: Options>(field: &Field) -> bool {
    matches!(field.kind, Kind::Flag) && !O::AS_IN_FILES
}

impl<O: Options> clap::Args for Fields<O> {
    fn augment_args(command: Command) -> Command {
        command.args(fields::<O>().map(argument::<O>))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl<O: Options> FromArgMatches for Fields<O> {
    fn from_arg_matches(found: &ArgMatches) -> Result<Self, Error> {
        let value = |field: &Field| {
            if is_switch::<O>(field) {
                return found.get_flag(field.name).then(|| true.into());
            }
            let mut values = found.get_many::<Value>(field.name)?;
            if !field.is_list {
                return values.next().cloned();
            }
            // One option may name several values.
            let items = values.filter_map(Value::as_str);
            Some(items.flat_map(|text| text.split(',')).collect())
        };
        let given = fields::<O>().filter_map(|field| Some((field.name.to_owned(), value(field)?)));
        Ok(Fields {
            given: given.collect(),
            of: PhantomData,
        })
    }

    fn update_from_arg_matches(&mut self, found: &ArgMatches) -> Result<(), Error> {
        *self = Self::from_arg_matches(found)?;
        Ok(())
    }
}

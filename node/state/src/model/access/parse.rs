//! Validates and parses access rules. Each error names the invalid field and its constraint.

use taskstore_proto::v1;

use crate::model::{
    AccessPolicy, AccessRow, AccessRule, Caller, Issuer, Key, Malformed, Name, OidcProvider,
    Pattern, Permission,
};
use limits::{
    ACCESS_ENTRIES_MAX, ACCESS_RULES_MAX, ISSUER_KEYS_BYTES_MAX, OIDC_CA_BYTES_MAX,
    OIDC_EXTRA_AUDIENCES_MAX, OIDC_NAME_BYTES_MAX,
};

type Parsed<T> = Result<T, Malformed>;

pub fn parse_access(access: &v1::Access) -> Parsed<AccessRow> {
    if access.rules.len() > ACCESS_RULES_MAX {
        return invalid("rules", format!("must be at most {ACCESS_RULES_MAX}"));
    }
    let rules = access.rules.iter().enumerate();
    let rules = rules.map(|(at, one)| parse_rule(&format!("rules[{at}]"), one));
    let issuer = access.issuer.as_ref().map(|issuer| Issuer {
        url: issuer.url.clone(),
        keys: issuer.keys.clone(),
    });
    if issuer.as_ref().map_or(0, |issuer| issuer.keys.len()) > ISSUER_KEYS_BYTES_MAX {
        let constraint = format!("must be at most {ISSUER_KEYS_BYTES_MAX} bytes");
        return invalid("issuer.keys", constraint);
    }
    let policy = AccessPolicy {
        rules: rules.collect::<Parsed<_>>()?,
    };
    if access.oidc.is_none() && policy.subjects().any(Caller::needs_oidc) {
        return invalid("oidc", "must be set if a rule names a user or group");
    }
    Ok(AccessRow {
        access: policy,
        audiences: access.audiences.clone(),
        issuer,
        replaced: Vec::new(),
        revoked: access.revoked.clone(),
        oidc: access.oidc.as_ref().map(parse_oidc).transpose()?,
    })
}

fn parse_oidc(oidc: &v1::OidcProvider) -> Parsed<OidcProvider> {
    let setting = |field: &str, text: &str, default: &str| {
        let text = if text.is_empty() { default } else { text };
        match text.len() {
            1..=OIDC_NAME_BYTES_MAX => Ok(text.to_owned()),
            _ => invalid(field, format!("must be 1 to {OIDC_NAME_BYTES_MAX} bytes")),
        }
    };
    let address = oidc.issuer.strip_prefix("https://");
    if address.is_none_or(|it| it.is_empty() || it.contains(['?', '#', '@', ' '])) {
        return invalid(
            "oidc.issuer",
            "must be an https URL without credentials, query or fragment",
        );
    }
    let ca_bundle = Some(&oidc.ca_bundle).filter(|pem| !pem.is_empty());
    if ca_bundle.is_some_and(|pem| {
        pem.len() > OIDC_CA_BYTES_MAX || !pem.contains("-----BEGIN CERTIFICATE-----")
    }) {
        return invalid(
            "oidc.caBundle",
            format!("must be PEM certificates of at most {OIDC_CA_BYTES_MAX} bytes"),
        );
    }
    if oidc.extra_audiences.len() > OIDC_EXTRA_AUDIENCES_MAX {
        let constraint = format!("must have at most {OIDC_EXTRA_AUDIENCES_MAX} entries");
        return invalid("oidc.extraAudiences", constraint);
    }
    let extra_audiences = oidc.extra_audiences.iter().enumerate();
    let extra_audiences =
        extra_audiences.map(|(at, it)| setting(&format!("oidc.extraAudiences[{at}]"), it, ""));
    Ok(OidcProvider {
        issuer: setting("oidc.issuer", &oidc.issuer, "")?,
        audience: setting("oidc.audience", &oidc.audience, "")?,
        extra_audiences: extra_audiences.collect::<Parsed<_>>()?,
        ca_bundle: ca_bundle.cloned(),
        username_claim: setting("oidc.usernameClaim", &oidc.username_claim, "email")?,
        groups_claim: setting("oidc.groupsClaim", &oidc.groups_claim, "groups")?,
    })
}

fn parse_rule(at: &str, rule: &v1::AccessRule) -> Parsed<AccessRule> {
    for (field, is_missing) in [("to", rule.to.is_empty()), ("may", rule.may.is_empty())] {
        if is_missing {
            return invalid(&format!("{at}.{field}"), "must not be empty");
        }
    }
    let namespaces = patterns(at, "namespaces", &rule.namespaces, |text| {
        Name::parse(text).err()
    })?;
    Ok(AccessRule {
        to: parse_each(at, "to", &rule.to, caller)?,
        may: parse_each(at, "may", &rule.may, |word| {
            let known = || Malformed("must be Create, Work, Read, Write, Manage or Monitor".into());
            Permission::parse(word).ok_or_else(known)
        })?,
        queues: patterns(at, "queues", &rule.queues, |text| Name::parse(text).err())?,
        keys: patterns(at, "keys", &rule.keys, |text| Key::parse(text).err())?,
        namespaces: namespaces.unwrap_or_else(|| vec![Pattern::exact("default")]),
    })
}

fn parse_each<A, T>(
    at: &str,
    field: &str,
    items: &[A],
    read: impl Fn(&A) -> Parsed<T>,
) -> Parsed<Vec<T>> {
    if items.len() > ACCESS_ENTRIES_MAX {
        let constraint = format!("must have at most {ACCESS_ENTRIES_MAX} entries");
        return invalid(&format!("{at}.{field}"), constraint);
    }
    let items = items.iter().enumerate();
    let items = items.map(|(index, item)| {
        let named = |constraint| Malformed(format!("{at}.{field}[{index}] {constraint}"));
        read(item).map_err(named)
    });
    items.collect()
}

fn patterns(
    at: &str,
    field: &str,
    texts: &[String],
    malformed: impl Fn(&str) -> Option<Malformed>,
) -> Parsed<Option<Vec<Pattern>>> {
    let patterns = parse_each(at, field, texts, |text| {
        let pattern = Pattern::parse(text);
        let pattern =
            pattern.ok_or(Malformed("must be a name, with `*` only at the end".into()))?;
        match malformed(pattern.text()).filter(|_| !pattern.text().is_empty()) {
            Some(malformed) => Err(malformed),
            None => Ok(pattern),
        }
    })?;
    Ok((!patterns.is_empty()).then_some(patterns))
}

fn caller(caller: &v1::AccessCaller) -> Parsed<Caller> {
    let v1::AccessCaller {
        service_account,
        namespace,
        token,
        certificate,
        user,
        group,
    } = caller;
    let given = [service_account, token, certificate, user, group];
    if given.into_iter().filter(|name| !name.is_empty()).count() != 1 {
        return Err(Malformed(
            "must have exactly one of serviceAccount, token, certificate, user and group".into(),
        ));
    }
    if service_account.is_empty() != namespace.is_empty() {
        return Err(Malformed(
            "must have a namespace if and only if it has a serviceAccount".into(),
        ));
    }
    Ok(if !service_account.is_empty() {
        Caller::ServiceAccount {
            namespace: namespace.clone(),
            name: service_account.clone(),
        }
    } else if !token.is_empty() {
        Caller::Token(token.clone())
    } else if !user.is_empty() {
        Caller::User {
            name: user.clone(),
            groups: Vec::new(),
        }
    } else if !group.is_empty() {
        Caller::Group(group.clone())
    } else {
        Caller::Certificate(certificate.clone())
    })
}

fn invalid<T>(field: &str, constraint: impl std::fmt::Display) -> Parsed<T> {
    Err(Malformed(format!("{field} {constraint}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extra_audiences_are_limited() {
        let parse = |texts: &[&str]| {
            let oidc = v1::OidcProvider {
                issuer: "https://id.test".into(),
                audience: "ui".into(),
                extra_audiences: texts.iter().map(ToString::to_string).collect(),
                ..Default::default()
            };
            parse_oidc(&oidc).map(drop).map_err(|malformed| malformed.0)
        };
        assert_eq!(parse(&["cli"; 8]), Ok(()));
        let expected = "oidc.extraAudiences must have at most 8 entries";
        assert_eq!(parse(&["cli"; 9]), Err(expected.into()));
        let expected = "oidc.extraAudiences[1] must be 1 to 253 bytes";
        assert_eq!(parse(&["cli", ""]), Err(expected.into()));
    }

    #[test]
    fn rule_errors_name_the_invalid_field() {
        let good = || v1::AccessRule {
            to: vec![v1::AccessCaller {
                token: "on-call".into(),
                ..Default::default()
            }],
            may: vec!["Read".into()],
            ..Default::default()
        };
        let read = |change: fn(&mut v1::AccessRule)| {
            let mut rule = good();
            change(&mut rule);
            let rules = vec![good(), rule];
            parse_access(&v1::Access {
                rules,
                ..Default::default()
            })
        };
        let row = read(|_| {}).expect("good rules");
        assert_eq!(row.access.rules[1].namespaces[0].text(), "default");
        type Change = fn(&mut v1::AccessRule);
        let table: [(Change, &str); 8] = [
            (|rule| rule.to.clear(), "rules[1].to must not be empty"),
            (|rule| rule.may.clear(), "rules[1].may must not be empty"),
            (
                |rule| rule.may.push("read".into()),
                "rules[1].may[1] must be Create",
            ),
            (
                |rule| rule.queues = vec!["a".into(), "a*b".into()],
                "rules[1].queues[1] must be a name",
            ),
            (
                |rule| rule.queues = vec!["a b".into()],
                "rules[1].queues[0] must be 1 to 63",
            ),
            (
                |rule| rule.keys = vec!["$a*".into()],
                "rules[1].keys[0] must not start with '$'",
            ),
            (
                |rule| rule.to[0].certificate = "c".into(),
                "rules[1].to[0] must have exactly one of",
            ),
            (
                |rule| rule.to[0].namespace = "n".into(),
                "rules[1].to[0] must have a namespace",
            ),
        ];
        for (change, expected) in table {
            let message = read(change).expect_err(expected).0;
            assert!(message.starts_with(expected), "{message}");
        }
    }
}

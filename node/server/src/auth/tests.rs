//! Tests which tokens are taken, with keys of their own.

use std::os::unix::fs::symlink;

use serde_json::{Value, json};

use super::service_account::{Refused, verify};
use super::signer::Signer;
use super::*;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use state::access::row::Issuer;

const ISSUER: &str = "https://kubernetes.default.svc";
const AUDIENCE: &str = "https://demo.shop.svc";

fn claims(now_ms: u64) -> Value {
    let now = now_ms / 1_000;
    json!({
        "iss": ISSUER,
        "aud": ["other", AUDIENCE],
        "sub": "system:serviceaccount:shop:web",
        "iat": now, "nbf": now, "exp": now + 3_600,
    })
}

fn rules(signer: &Signer) -> AccessRow {
    // Keys of other kinds are of no use here, and do no harm.
    let other = json!({"kty": "OKP", "crv": "Ed25519", "x": "AA", "kid": "k1"});
    AccessRow {
        audiences: vec![AUDIENCE.into()],
        issuer: Some(Issuer {
            url: ISSUER.into(),
            keys: signer.keys().replacen('[', &format!("[{other},"), 1),
        }),
        ..AccessRow::default()
    }
}

#[test]
fn a_token_has_to_be_right_in_each_part() {
    let (signer, now_ms) = (Signer::new("k1"), 1_800_000_000_000);
    let now = now_ms / 1_000;
    let row = rules(&signer);
    let web = Caller::ServiceAccount {
        namespace: "shop".into(),
        name: "web".into(),
    };
    let with = |name: &str, value: Value| {
        let mut claims = claims(now_ms);
        claims[name] = value;
        verify(&signer.sign(&claims), &row, now_ms).map(|(caller, _)| caller)
    };
    for (name, value, expected) in [
        ("aud", json!(AUDIENCE), Ok(&web)),
        ("exp", json!(now - 59), Ok(&web)),
        ("nbf", json!(now + 59), Ok(&web)),
        ("iss", json!("https://other"), Err(Refused::OtherIssuer)),
        ("aud", json!("other"), Err(Refused::OtherAudience)),
        ("aud", json!(null), Err(Refused::OtherAudience)),
        ("exp", json!(null), Err(Refused::NoEnd)),
        ("exp", json!(now - 61), Err(Refused::Expired)),
        ("exp", json!(now + 86_401), Err(Refused::LongLife)),
        ("nbf", json!(now + 61), Err(Refused::NotYet)),
        ("sub", json!("system:node:n1"), Err(Refused::NoAccount)),
        ("exp", json!("soon"), Err(Refused::Malformed)),
    ] {
        assert_eq!(
            with(name, value.clone()),
            expected.cloned(),
            "{name} {value}"
        );
    }
    let good = signer.sign(&claims(now_ms));
    let refused = |token: &str| verify(token, &row, now_ms).expect_err(token);
    let (head, rest) = good.split_once('.').unwrap();
    let (_, signature) = rest.split_once('.').unwrap();
    let mut forged = claims(now_ms);
    forged["sub"] = json!("system:serviceaccount:shop:admin");
    let forged = URL_SAFE_NO_PAD.encode(forged.to_string());
    assert_eq!(
        refused(&format!("{head}.{forged}.{signature}")),
        Refused::BadSignature
    );
    let unsigned = URL_SAFE_NO_PAD.encode(json!({"alg": "none", "kid": "k1"}).to_string());
    assert_eq!(refused(&format!("{unsigned}.{rest}")), Refused::Malformed);
    let other = Signer::new("k2").sign(&claims(now_ms));
    assert_eq!(refused(&other), Refused::UnknownKey("k2".into()));
    let same_name = Signer::new("k1").sign(&claims(now_ms));
    assert_eq!(refused(&same_name), Refused::BadSignature);
    for malformed in ["", ".", "..", "a.b.c", "a.b"] {
        assert_eq!(refused(malformed), Refused::Malformed, "{malformed}");
    }
}

#[test]
fn a_token_ends_with_its_key() {
    let (signer, now_ms) = (Signer::new("k1"), 1_800_000_000_000);
    let token = signer.sign(&claims(now_ms));
    let mut row = rules(&signer);
    let ends_ms = |row: &AccessRow| verify(&token, row, now_ms).map(|(_, ends_ms)| ends_ms);
    assert_eq!(ends_ms(&row), Ok(now_ms + 3_600_000));
    let replaced = row.issuer.replace(Issuer {
        url: ISSUER.into(),
        keys: Signer::new("k2").keys(),
    });
    row.replaced = vec![(replaced.unwrap(), now_ms + 1)];
    assert_eq!(ends_ms(&row), Ok(now_ms + 1));
    row.replaced[0].1 = now_ms;
    assert_eq!(ends_ms(&row), Err(Refused::UnknownKey("k1".into())));
}

#[test]
fn a_caller_is_known_by_token_before_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let (long, short) = ("s".repeat(TOKEN_CHARS_MIN), "s".repeat(TOKEN_CHARS_MIN - 1));
    std::fs::write(dir.path().join("on-call"), format!("\n {long} \n")).unwrap();
    std::fs::write(dir.path().join("short"), &short).unwrap();
    let unknown_key = watch::Sender::default();
    let callers = Callers::new(Some(dir.path()), unknown_key.clone());
    let signer = Signer::new("k1");
    let row = Arc::new(rules(&signer));
    let ask = |token: Option<&str>, certificate: Option<&str>| {
        let shown = Shown {
            token: token.map(Token::new),
            certificate: certificate.map(str::to_owned),
        };
        let found = callers.identify(&row, &shown);
        found.map_err(|problem| problem.case.reason())
    };
    let on_call = Caller::Token("on-call".into());
    assert_eq!(ask(Some(&long), Some("mailer")), Ok(on_call.clone()));
    assert_eq!(
        ask(None, Some("mailer")),
        Ok(Caller::Certificate("mailer".into()))
    );
    assert_eq!(ask(Some(&short), Some("mailer")), Err("TOKEN_INVALID"));
    assert_eq!(ask(None, None), Err("TOKEN_MISSING"));
    let mut claims = claims(now_ms());
    let good = signer.sign(&claims);
    for _ in 0..2 {
        assert!(ask(Some(&good), None).is_ok());
    }
    assert_eq!(callers.verified().against(&row).len(), 1);
    claims["exp"] = json!(now_ms() / 1_000 - 100);
    assert_eq!(ask(Some(&signer.sign(&claims)), None), Err("TOKEN_EXPIRED"));
    assert_eq!(
        ask(Some(&Signer::new("k2").sign(&claims)), None),
        Err("TOKEN_INVALID")
    );
    assert_eq!(*unknown_key.borrow(), "k2");
    std::fs::remove_file(dir.path().join("on-call")).unwrap();
    callers.reload();
    assert_eq!(ask(Some(&long), None), Err("TOKEN_INVALID"));
}

/// The token and the key are the example of RFC 7515, appendix A.2.
#[test]
fn a_token_may_be_signed_with_rsa() {
    const KEY: &str = "ofgWCuLjybRlzo0tZWJjNiuSfb4p4fAkd_wWJcyQoTbji9k0l8W26mPddxHmfHQp-Vaw-4qPCJrcS2mJPMEzP1Pt0Bm4d4QlL-yRT-SFd2lZS-pCgNMsD1W_YpRPEwOWvG6b32690r2jZ47soMZo9wGzjb_7OMg0LOL-bSf63kpaSHSXndS5z5rexMdbBYUsLA9e-KXBdQOS-UTo7WTBEMa2R2CapHg665xsmtdVMTBQY4uDZlxvb3qCo5ZwKh9kG4LT6_I5IhlJH7aGhyxXFvUK-DWNmoudF8NAco9_h9iaGNj8q2ethFkMLs91kzk2PAcDTW9gb54h4FRWyuXpoQ";
    const TOKEN: &str = "eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFtcGxlLmNvbS9pc19yb290Ijp0cnVlfQ.cC4hiUPoj9Eetdgtv3hF80EGrhuB__dzERat0XF9g2VtQgr9PJbu3XOiZj5RZmh7AAuHIm4Bh-0Qc_lF5YKt_O8W2Fp5jujGbds9uJdbF9CUAr7t1dnZcAcQjbKBYNX4BAynRFdiuB--f_nZLgrnbyTyWzO75vRK5h6xBArLIARNPvkSjtQBMHlb1L07Qe7K0GarZRmB_eSN9383LcOLn6_dO--xi12jzDwusC-eOkHWEsqtFZESc6BfI7noOPqvhJ1phCnvWh6IeYI2w9QOYEUipUTI8np6LbgGY9Fs98rqVt5AXLIhWkWywlVmtVrBp0igcN_IoypGlUPQGe77Rw";
    let keys = json!({"keys": [{"kty": "RSA", "n": KEY, "e": "AQAB"}]});
    let row = AccessRow {
        issuer: Some(Issuer {
            url: "joe".into(),
            keys: keys.to_string(),
        }),
        ..AccessRow::default()
    };
    let refused = |token: &str| verify(token, &row, 0).unwrap_err();
    // The signature is checked before the audience, so this refusal shows that the signature is right.
    assert_eq!(refused(TOKEN), Refused::OtherAudience);
    let other = TOKEN.replace(".cC4h", ".dC4h");
    assert_eq!(refused(&other), Refused::BadSignature);
}

/// The kubelet writes each version of a Secret into a folder of its own, and then turns a link to it.
#[test]
fn tokens_of_a_mounted_secret_change_and_end() {
    let mounted = tempfile::tempdir().unwrap();
    let callers = Callers::new(
        Some(&mounted.path().join("tokens")),
        watch::Sender::default(),
    );
    let row = Arc::new(AccessRow::default());
    let knows = |text: &str| {
        let shown = Shown {
            token: Some(Token::new(&text.repeat(TOKEN_CHARS_MIN))),
            certificate: None,
        };
        callers.identify(&row, &shown).ok()
    };
    let on_call = Some(Caller::Token("on-call".into()));
    assert_eq!(knows("a"), None, "a member starts without the Secret");

    let folder = mounted.path().join("tokens");
    fs::create_dir(&folder).unwrap();
    symlink("..data/on-call", folder.join("on-call")).unwrap();
    let write = |version: &str, token: Option<&str>| {
        fs::create_dir(folder.join(version)).unwrap();
        if let Some(token) = token {
            let text = token.repeat(TOKEN_CHARS_MIN);
            fs::write(folder.join(version).join("on-call"), text).unwrap();
        }
        symlink(version, folder.join("..new")).unwrap();
        fs::rename(folder.join("..new"), folder.join("..data")).unwrap();
        callers.reload();
    };
    write("..1", Some("a"));
    assert_eq!((knows("a"), knows("b")), (on_call.clone(), None));
    write("..2", Some("b"));
    assert_eq!((knows("a"), knows("b")), (None, on_call.clone()));
    write("..3", None);
    assert_eq!(knows("b"), None);
    write("..4", Some("c"));
    assert_eq!(knows("c"), on_call);
    fs::remove_dir_all(&folder).unwrap();
    callers.reload();
    assert_eq!(knows("c"), None);
}

#[test]
fn a_member_remembers_a_bounded_number_of_tokens_and_serves_further_ones() {
    let signer = Signer::new("k1");
    let row = Arc::new(rules(&signer));
    let token = Token::new(&signer.sign(&claims(now_ms())));
    // Tokens that have ended make room.
    for (ends_ms, remembered) in [(u64::MAX, TOKENS_KNOWN_MAX), (0, 1)] {
        let callers = Callers::new(None, watch::Sender::default());
        let caller = Caller::Token("other".into());
        let known = Known { caller, ends_ms };
        let hashes = (0..TOKENS_KNOWN_MAX).map(|number| blake3::hash(&number.to_le_bytes()));
        let others = hashes.map(|hash| (*hash.as_bytes(), known.clone()));
        callers.verified().against(&row).extend(others);
        assert!(callers.of_token(&row, &token).is_ok());
        assert_eq!(callers.verified().against(&row).len(), remembered);
    }
}

//! Actions on the cluster's certificate authority and certificates.

use crds::MemberId;
use crds::status::RotationStep;

use super::info::Row;
use crate::described_enum::described_enum;
use crate::world::short;

const ENSURED: &str =
    "an existing Secret is reused, and updates are conditional on the resourceVersion";

described_enum! {
    #[derive(Clone, Debug, PartialEq)]
    CertificateAction, row -> Row {
        EnsureAuthority => Row::new("EnsureAuthority", "ensure certificate authority", ENSURED).no_news();

        /// Advances the CA rotation by one step.
        RotateAuthority {
            /// SHA-256 of each CA that is trusted before this step. The first one signs.
            bundle: Vec<String>,
            /// `None` for the last step, which removes the old CA.
            to: Option<RotationStep>
        } => {
            let words = match to {
                Some(RotationStep::OldSigns) => "add the new CA to the trust bundle",
                Some(RotationStep::NewSigns) => "start signing with the new CA",
                None => "remove the old CA from the trust bundle",
            };
            Row::new("RotateAuthority", words,
                "all members trust the signing CA before and after this step, and a concurrent rotation causes a \
                 conflict")
        };

        EnsureClient => Row::new("EnsureClientCertificate", "ensure client certificate", ENSURED).no_news();

        Ensure(member: MemberId) => Row::new("EnsureCertificate",
            format!("ensure certificate of {}", short(*member)), ENSURED).no_news();

        Delete(member: MemberId) => Row::new("DeleteCertificate",
            format!("delete certificate of {}", short(*member)),
            "the member's volume is retired, so it will not start again");
    }
}

//! Actions on the cluster's certificate authority and certificates.

use crds::MemberId;
use crds::status::RotationStep;

use super::info::ActionInfo;
use crate::described_enum::described_enum;

const IDEMPOTENT: &str =
    "an existing Secret is reused, and updates are conditional on the resourceVersion";

described_enum! {
    #[derive(Clone, Debug, PartialEq)]
    CertificateAction, info(names) -> ActionInfo {
        EnsureAuthority => ActionInfo::new("EnsureAuthority", "ensure certificate authority", IDEMPOTENT).no_event();

        /// Advances the CA rotation by one step.
        RotateAuthority {
            /// SHA-256 of each CA that is trusted before this step. The first one signs.
            bundle: Vec<String>,
            /// `None` for the last step, which removes the old CA.
            to: Option<RotationStep>
        } => {
            let message = match to {
                Some(RotationStep::OldSigns) => "add the new CA to the trust bundle",
                Some(RotationStep::NewSigns) => "start signing with the new CA",
                None => "remove the old CA from the trust bundle",
            };
            ActionInfo::new("RotateAuthority", message,
                "all members trust the signing CA before and after this step, and a concurrent rotation causes a \
                 conflict")
        };

        EnsureClient => ActionInfo::new("EnsureClientCertificate", "ensure client certificate", IDEMPOTENT).no_event();

        Ensure(member: MemberId) => ActionInfo::new("EnsureCertificate",
            format!("ensure certificate of {}", names.of(*member)), IDEMPOTENT).no_event();

        Delete(member: MemberId) => ActionInfo::new("DeleteCertificate",
            format!("delete certificate of {}", names.of(*member)),
            "the member's volume is retired, so it will not start again").log_only();
    }
}

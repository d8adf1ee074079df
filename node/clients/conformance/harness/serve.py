"""Runs three members for the web UI's tests, which only the ServiceAccount `shop/on-call` may use.

The arguments are the audience, issuer and key set of its tokens. This prints the members' hosts on one line.
It then kills the member whose host is on each line of its input, and ends with the input.
"""

import sys
import tempfile
from pathlib import Path

from .cluster import Cluster
from .grpc import encode


def main(audience: str, issuer: str, keys: str) -> None:
    """Serve until the input ends."""
    permissions = ((2, name) for name in ("Create", "Read", "Manage"))
    rule = encode((1, encode((1, "on-call"), (2, "shop"))), *permissions)
    access = encode((1, rule), (2, audience), (3, encode((1, issuer), (2, keys))))
    with Cluster(Path(tempfile.mkdtemp()), size=3) as cluster:
        cluster.leader().admin(cluster.operator, "SetAccess", encode((1, access)))
        members = {member.host: member for member in cluster.members}
        print(*members, flush=True)  # noqa: T201
        for host in sys.stdin:
            members[host.strip()].kill()


if __name__ == "__main__":
    main(*sys.argv[1:])

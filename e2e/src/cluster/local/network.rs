//! The network: one namespace per node, joined by a bridge in its own namespace. The host gets a single device, and
//! deleting it removes all of the cluster's addresses and routes.

use super::layout::{
    ALL, CONTROL, CONTROL_NAME, FABRIC, HOST, HOST_DEVICE, NODE_NETWORK_BITS, S3, S3_NAME,
    SERVICES, WORKERS, Worker, namespace, namespace_file,
};
use crate::process::{feed, output, program, run, run_lines};
use anyhow::{Result, bail};

/// The device that connects a node to the others.
const UPLINK: &str = "uplink";
const CUT_TABLE: &str = "taskstore_cut";

pub async fn create() -> Result<()> {
    check_no_overlap().await?;
    let fabric = namespace(FABRIC);
    run_lines(&format!(
        "ip netns add {fabric}
         ip -n {fabric} link set lo up
         ip -n {fabric} link add bridge type bridge
         ip -n {fabric} link set bridge up"
    ))
    .await?;
    create_node(CONTROL_NAME, CONTROL).await?;
    create_s3().await?;

    let own = std::process::id();
    run_lines(&format!(
        "ip -n {fabric} link add host type veth peer name {HOST_DEVICE} netns {own}
         ip -n {fabric} link set host master bridge up
         ip link set {HOST_DEVICE} addrgenmode none
         ip address add {HOST}/{NODE_NETWORK_BITS} dev {HOST_DEVICE}
         ip link set {HOST_DEVICE} up"
    ))
    .await?;
    for Worker { pods, address, .. } in &WORKERS {
        run(&format!("ip route add {pods} via {address}")).await?;
    }
    run(&format!("ip route add {SERVICES} via {CONTROL}")).await?;
    Ok(())
}

/// Creates the S3 server's namespace. The server only accepts connections, so it needs no route to services.
pub async fn create_s3() -> Result<()> {
    attach(S3_NAME, S3).await
}

/// Creates a node's namespace as after a reboot, without any rule, device or address from before.
pub async fn create_node(name: &str, address: &str) -> Result<()> {
    attach(name, address).await?;
    let own = namespace(name);
    // Processes of the node use services too. kube-proxy rewrites their packets, but only if there is a route
    // at first.
    run(&format!("ip -n {own} route add {SERVICES} dev {UPLINK}")).await?;
    Ok(())
}

/// Disconnects a node, so that nothing that its processes still send reaches anyone.
pub async fn unplug(name: &str) -> Result<()> {
    let fabric = namespace(FABRIC);
    if run(&format!("ip -n {fabric} link show {name}"))
        .await
        .is_ok()
    {
        run(&format!("ip -n {fabric} link delete {name}")).await?;
    }
    Ok(())
}

pub async fn remove_namespace(name: &str) -> Result<()> {
    if namespace_file(name).exists() {
        run(&format!("ip netns delete {}", namespace(name))).await?;
    }
    Ok(())
}

/// Partitions these nodes and their pods from everything else, including DNS and the API server, until `heal`.
pub async fn cut(partition: &[&Worker]) -> Result<()> {
    let addresses = partition.iter().flat_map(|node| [node.address, node.pods]);
    let partition_addresses = addresses.collect::<Vec<_>>().join(", ");
    let rules = format!(
        "table inet {CUT_TABLE} {{
           chain arriving {{
             type filter hook prerouting priority -400;
             iifname {UPLINK} ip saddr {ALL} ip saddr != {{ {partition_addresses} }} drop;
           }}
           chain leaving {{
             type filter hook postrouting priority 400;
             oifname {UPLINK} ip daddr {ALL} ip daddr != {{ {partition_addresses} }} drop;
           }}
         }}"
    );
    for node in partition {
        heal(node).await?;
        feed(&mut inside(node.name, &["nft", "-f", "-"]), &rules).await?;
    }
    Ok(())
}

pub async fn heal(worker: &Worker) -> Result<()> {
    let rules = format!("table inet {CUT_TABLE}\ndelete table inet {CUT_TABLE}\n");
    feed(&mut inside(worker.name, &["nft", "-f", "-"]), &rules).await?;
    Ok(())
}

/// Returns a command that runs in a node's network. It does not use `ip netns exec`, which hides the cgroup
/// mounts.
pub fn inside(name: &str, arguments: &[&str]) -> tokio::process::Command {
    let net = format!("--net={}", namespace_file(name).display());
    program("nsenter", [&[net.as_str()], arguments].concat())
}

async fn attach(name: &str, address: &str) -> Result<()> {
    let (fabric, own) = (namespace(FABRIC), namespace(name));
    run_lines(&format!(
        "ip netns add {own}
         ip -n {own} link set lo up
         ip -n {fabric} link add {name} type veth peer name {UPLINK} netns {own}
         ip -n {fabric} link set {name} master bridge up
         ip -n {own} address add {address}/{NODE_NETWORK_BITS} dev {UPLINK}
         ip -n {own} link set {UPLINK} up"
    ))
    .await?;
    // The last setting exists only with br_netfilter. Without it a pod cannot reach a service whose endpoint is
    // another pod on the same bridge.
    let settings = "cd /proc/sys/net && echo 1 >ipv4/ip_forward || exit 1
        [ ! -e ipv6/conf ] || echo 1 >ipv6/conf/all/disable_ipv6 || exit 1
        [ ! -e bridge ] || echo 1 >bridge/bridge-nf-call-iptables || exit 1";
    output(&mut inside(name, &["sh", "-c", settings])).await?;
    // Pods are routed, so that they keep their addresses on the way to other machines.
    for worker in WORKERS.iter().filter(|worker| worker.name != name) {
        let (pods, node) = (worker.pods, worker.address);
        run(&format!("ip -n {own} route add {pods} via {node}")).await?;
    }
    Ok(())
}

/// Fails if the machine itself uses addresses of the cluster's range.
async fn check_no_overlap() -> Result<()> {
    let taken = run(&format!("ip -4 route show table all root {ALL}")).await?;
    let taken: Vec<&str> = taken
        .lines()
        .filter(|route| !route.contains(HOST_DEVICE) && !route.starts_with("default"))
        .collect();
    if !taken.is_empty() {
        bail!(
            "this machine already routes addresses of {ALL}, which the local cluster needs:\n{}",
            taken.join("\n")
        );
    }
    Ok(())
}

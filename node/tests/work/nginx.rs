//! A PHP app behind nginx, which responds with 502 both if PHP-FPM is down and if a task crashes it.

use std::fs;
use std::process::Command;

use anyhow::Result;
use cluster::{Process, Signal};
use taskstore_api::v1::NewTask;
use taskstore_api::v1::TaskState::{Completed, Discarded};

use crate::fixture::{Fixture, TIMEOUT, task};

const PHP_FPM: &str = "
[global]
error_log = log
[app]
listen = php.sock
pm = static
pm.max_children = 5";
const NGINX: &str = "
daemon off;
master_process off;
pid nginx.pid;
events {}
http {
    access_log off;
    client_body_temp_path temp; fastcgi_temp_path temp; proxy_temp_path temp; scgi_temp_path temp; uwsgi_temp_path temp;
    server {
        listen ADDRESS;
        root .;
        include /etc/nginx/fastcgi.conf;
        location / { fastcgi_pass unix:php.sock; }
        location = /post-only.php { limit_except POST { deny all; } fastcgi_pass unix:php.sock; }
    }
}";

struct Site {
    it: Fixture,
    url: String,
    _nginx: Process,
}

impl Site {
    async fn start() -> Result<Site> {
        let it = Fixture::start(1).await?;
        let address = format!("{}:8080", raft::loopback::own_address());
        fs::write(it.path("nginx.conf"), NGINX.replace("ADDRESS", &address))?;
        fs::write(it.path("php-fpm.conf"), PHP_FPM)?;
        for name in ["app.php", "post-only.php"] {
            fs::write(it.path(name), include_str!("app.php"))?;
        }
        let mut nginx = Command::new("/usr/sbin/nginx");
        nginx.args(["-e", "stderr", "-c", "nginx.conf", "-p"]);
        Ok(Site {
            _nginx: it.spawn(nginx.arg(it.path("")))?,
            url: format!("http://{address}"),
            it,
        })
    }

    async fn work(&self, path: &str, more: &[&str]) -> Result<Process> {
        let url = format!("--url={}/{path}", self.url);
        let common = [&url, "--header=X-Secret: 1"];
        self.it.work(&[&common, more].concat()).await
    }

    /// Waits for more responses with 502 than any task of these tests has attempts.
    async fn outage(&self) -> Result<()> {
        let refused = "while connecting to upstream";
        let before = self.it.read("log").matches(refused).count();
        self.it.until_logged(refused, before + 6).await
    }
}

/// Unlike SIGKILL, SIGTERM also ends its children.
struct PhpFpm(Process);

impl PhpFpm {
    fn start(it: &Fixture) -> Result<PhpFpm> {
        // Debian puts the version in the name.
        let mut programs = fs::read_dir("/usr/sbin")?.flatten();
        let program = programs.find(|it| it.file_name().as_encoded_bytes().starts_with(b"php-fpm"));
        let mut command = Command::new(program.expect("PHP-FPM is installed").path());
        command.args([
            "--nodaemonize",
            "--allow-to-run-as-root",
            "-y",
            "php-fpm.conf",
            "-p",
        ]);
        it.spawn(command.arg(it.path(""))).map(PhpFpm)
    }
}

impl Drop for PhpFpm {
    fn drop(&mut self) {
        if let Ok(None) = self.0.0.try_wait() {
            let _ = (self.0.signal(Signal::TERM), self.0.0.wait());
        }
    }
}

#[tokio::test]
#[ignore = "cargo verify work"]
async fn an_outage_uses_no_attempts_and_a_lone_crashing_task_uses_all() -> Result<()> {
    let site = Site::start().await?;
    let it = &site.it;
    let _worker = site.work("app.php?secret=1", &[]).await?;
    it.create(task("early", "echo")).await?;
    site.outage().await?;
    let php = PhpFpm::start(it)?;
    it.until_state("early", Completed).await?;

    it.create(task("interrupted", "slow")).await?;
    it.until_started("interrupted").await?;
    drop(php);
    site.outage().await?;
    let _php = PhpFpm::start(it)?;
    it.until_state("interrupted", Completed).await?;

    it.create(NewTask {
        max_attempts: 2,
        ..task("poison", "poison")
    })
    .await?;
    let error = it.until_state("poison", Discarded).await?.error;
    assert!(error.starts_with("HTTP 502"), "{error}");
    assert_eq!(it.starts("poison").len(), 3);
    assert!(
        it.read("probes")
            .lines()
            .all(|it| it == "HEAD without secrets")
    );
    assert!(it.path("probes").exists());
    Ok(())
}

#[tokio::test]
#[ignore = "cargo verify work"]
async fn a_task_that_crashes_the_whole_app_costs_the_others_no_attempt() -> Result<()> {
    let site = Site::start().await?;
    let it = &site.it;
    let mut php = PhpFpm::start(it)?;
    // A 502 from before its start would count as the bystander's first.
    it.until_logged("ready to handle connections", 1).await?;
    let _worker = site.work("app.php", &[]).await?;
    it.create(task("bystander", "slow")).await?;
    it.until_started("bystander").await?;
    it.create(task("poison", "shutdown")).await?;
    php.0.exit(TIMEOUT).await?;
    site.outage().await?;
    PhpFpm::start(it)?.0.exit(TIMEOUT).await?;
    let _php = PhpFpm::start(it)?;
    it.until_state("poison", Discarded).await?;
    it.until_state("bystander", Completed).await.map(drop)
}

#[tokio::test]
#[ignore = "cargo verify work"]
async fn a_probe_that_the_proxy_rejects_uses_no_attempts_and_can_go_elsewhere() -> Result<()> {
    let site = Site::start().await?;
    let it = &site.it;
    let mut worker = site.work("post-only.php", &[]).await?;
    it.create(task("early", "echo")).await?;
    site.outage().await?;
    it.until_logged("set --probe-url", 1).await?;
    let _php = PhpFpm::start(it)?;
    it.until_state("early", Completed).await?;
    worker.signal(Signal::TERM)?;
    worker.exit(TIMEOUT).await?;

    let probe = format!("--probe-url={}/app.php", site.url);
    let _worker = site.work("post-only.php", &[&probe]).await?;
    it.create(task("poison", "poison")).await?;
    it.until_state("poison", Discarded).await.map(drop)
}

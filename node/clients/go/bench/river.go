package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

// The data fits into memory, and no checkpoint interrupts a run. Durability is PostgreSQL's default.
var postgresSettings = []string{
	"listen_addresses=127.0.0.1", "unix_socket_directories=",
	"fsync=on", "synchronous_commit=on",
	"shared_buffers=1GB", "max_wal_size=8GB", "checkpoint_timeout=1h", "random_page_cost=1.1", "jit=off",
}

func (order) Kind() string { return "order" }

type riverQueue struct {
	pool     *pgxpool.Pool
	producer *river.Client[pgx.Tx]
}

func startRiver(ctx context.Context) (*riverQueue, func(), error) {
	port, err := freePort()
	if err != nil {
		return nil, nil, err
	}
	r := &riverQueue{}
	// Every goroutine of a producer gets its own connection.
	url := "postgres://bench@127.0.0.1:" + port + "/postgres?sslmode=disable&pool_max_conns=64"
	if r.pool, err = pgxpool.New(ctx, url); err != nil {
		return nil, nil, err
	}
	if r.producer, err = river.NewClient(riverpgxv5.New(r.pool), &river.Config{Logger: warnings()}); err != nil {
		return nil, nil, err
	}
	migrator, err := rivermigrate.New(riverpgxv5.New(r.pool), &rivermigrate.Config{Logger: warnings()})
	if err != nil {
		return nil, nil, err
	}
	dir, err := os.MkdirTemp(*parent, "bench-postgres-")
	if err != nil {
		return nil, nil, err
	}
	server, err := initPostgres(dir, port)
	if err != nil {
		os.RemoveAll(dir)
		return nil, nil, err
	}
	stop, err := serve(ctx, server, dir, func(ctx context.Context) error {
		_, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil)
		return err
	})
	return r, func() { r.pool.Close(); stop() }, err
}

// initPostgres creates a database cluster, and returns the command that serves it.
func initPostgres(dir, port string) (*exec.Cmd, error) {
	binaries := *postgres
	if binaries == "" {
		found, err := exec.LookPath("postgres")
		if err == nil {
			found, err = filepath.EvalSymlinks(found)
		}
		if err != nil {
			return nil, fmt.Errorf("set -postgres: %w", err)
		}
		binaries = filepath.Dir(found)
	}
	attributes := &syscall.SysProcAttr{}
	// PostgreSQL does not run as root.
	if os.Getuid() == 0 {
		nobody, err := user.Lookup("nobody")
		if err != nil {
			return nil, err
		}
		uid, _ := strconv.Atoi(nobody.Uid)
		gid, _ := strconv.Atoi(nobody.Gid)
		if err := os.Chown(dir, uid, gid); err != nil {
			return nil, err
		}
		attributes.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	}
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(binaries, name), append(args, "-D", dir)...)
		cmd.Dir, cmd.SysProcAttr = dir, attributes
		return cmd
	}
	if out, err := command("initdb", "--username=bench", "--auth=trust", "--locale=C", "--encoding=UTF8").CombinedOutput(); err != nil {
		return nil, fmt.Errorf("initdb: %w: %s", err, out)
	}
	args := []string{"-p", port}
	for _, setting := range postgresSettings {
		args = append(args, "-c", setting)
	}
	return command("postgres", args...), nil
}

func (r *riverQueue) create(ctx context.Context, n int) error {
	_, err := r.producer.Insert(ctx, newOrder(n), nil)
	return err
}

// createBatch uses River's fastest way, COPY, although that returns no ids.
func (r *riverQueue) createBatch(ctx context.Context, size int) error {
	jobs := make([]river.InsertManyParams, size)
	for n := range jobs {
		jobs[n].Args = newOrder(n)
	}
	_, err := r.producer.InsertManyFast(ctx, jobs)
	return err
}

func (r *riverQueue) work(ctx context.Context, concurrency int, handled func()) (func() error, error) {
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(context.Context, *river.Job[order]) error {
		handled()
		return nil
	}))
	client, err := river.NewClient(riverpgxv5.New(r.pool), &river.Config{
		// The defaults would allow only ten fetches per second.
		FetchCooldown:     river.FetchCooldownMin,
		FetchPollInterval: 5 * time.Millisecond,
		Logger:            warnings(),
		Queues:            map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: concurrency}},
		Workers:           workers,
	})
	if err != nil {
		return nil, err
	}
	return func() error { return client.Stop(ctx) }, client.Start(ctx)
}

func (r *riverQueue) completed(ctx context.Context) (count int, err error) {
	err = r.pool.QueryRow(ctx, "SELECT count(*) FROM river_job WHERE state = 'completed'").Scan(&count)
	return count, err
}

// prepare gives the planner statistics, as autovacuum would in time.
func (r *riverQueue) prepare(ctx context.Context) error {
	_, err := r.pool.Exec(ctx, "VACUUM ANALYZE river_job")
	return err
}

func (r *riverQueue) reset(ctx context.Context) error {
	_, err := r.pool.Exec(ctx, "TRUNCATE river_job")
	return err
}

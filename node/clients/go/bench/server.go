package main

import (
	"context"
	"net"
	"os"
	"os/exec"
	"strconv"
	"time"
)

func freePort() (string, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	return strconv.Itoa(listener.Addr().(*net.TCPAddr).Port), listener.Close()
}

// serve starts a server and waits until it is ready. Stopping it also removes its data directory.
func serve(ctx context.Context, server *exec.Cmd, dir string, ready func(context.Context) error) (stop func(), err error) {
	if err := server.Start(); err != nil {
		os.RemoveAll(dir)
		return nil, err
	}
	stop = func() {
		server.Process.Signal(os.Interrupt)
		server.Wait()
		os.RemoveAll(dir)
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for err = ready(ctx); err != nil; err = ready(ctx) {
		if ctx.Err() != nil {
			stop()
			return nil, err
		}
		time.Sleep(50 * time.Millisecond)
	}
	return stop, nil
}

package taskstore

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// Runs the manual's commands, with a local repository in place of the git host.
func TestInstallFromGit(t *testing.T) {
	t.Parallel()
	manual := try(os.ReadFile("../../../docs/go.md")).or(t)
	commands := regexp.MustCompile("export GOPRIVATE[^`]+").Find(manual)
	dir := t.TempDir()
	ok(t, os.CopyFS(filepath.Join(dir, "taskstore/node/clients/go"), os.DirFS(".")))
	shell := exec.CommandContext(t.Context(), "sh", "-euc", `
		git config --global url."file://$PWD/".insteadOf https://git.example.com/team/
		git config --global protocol.allow never
		git config --global protocol.file.allow always
		cd taskstore
		git init -q -b main
		git add .
		git -c user.name=test -c user.email=test@example.com commit -qm test
		mkdir ../shop
		cd ../shop
		go mod init example.com/shop
		echo 'package shop; import _ "taskstore.dev/go"' > shop.go
		`+string(commands)+`
		go list -deps .`)
	shell.Dir = dir
	shell.Env = append(os.Environ(),
		"GIT_CONFIG_GLOBAL="+filepath.Join(dir, "gitconfig"),
		"GOMODCACHE="+filepath.Join(dir, "cache"), "GOFLAGS=-modcacherw", "GOPROXY=off", "GOSUMDB=off",
	)
	if out, err := shell.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

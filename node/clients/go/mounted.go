package taskstore

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Where a pod mounts the Secret that the operator generates.
const credentialsDir = "/var/run/secrets/taskstore"

// withMounted fills in what no field or variable has chosen, from the mounted Secret.
func (c Config) withMounted() Config {
	dir := cmp.Or(os.Getenv("TASKSTORE_CREDENTIALS_DIR"), credentialsDir)
	endpoints, ca := strings.TrimSpace(readText(filepath.Join(dir, "endpoints"))), filepath.Join(dir, "ca.crt")
	if c.Endpoints == nil && endpoints != "" {
		c.Endpoints = strings.Split(endpoints, ",")
	}
	// The token never expires, so it goes only to a server that the Secret's own CA vouches for.
	if own := certificates(ca); endpoints != "" && len(own) > 0 {
		if !strings.Contains(strings.Join(c.Endpoints, ","), "http://") {
			c.CAFile = cmp.Or(c.CAFile, ca)
		}
		if !slices.ContainsFunc(certificates(c.CAFile), func(one string) bool { return slices.Contains(own, one) }) {
			return c
		}
	}
	c.TokenFile = cmp.Or(c.TokenFile, filepath.Join(dir, "token"))
	return c
}

// certificates returns the Base64 text of each certificate. Two copies of a bundle differ during a CA rotation.
func certificates(file string) []string {
	blocks := strings.Split(readText(file), "-----BEGIN CERTIFICATE-----")[1:]
	for i, block := range blocks {
		text, _, _ := strings.Cut(block, "-")
		blocks[i] = strings.Join(strings.Fields(text), "")
	}
	return blocks
}

// readText returns nothing for a file that cannot be read.
func readText(file string) string {
	content, _ := os.ReadFile(filepath.Clean(file))
	return strings.TrimPrefix(string(content), "\uFEFF")
}

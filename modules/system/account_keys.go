package system

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/sshkey"
)

// clusterKeys is where root's authorized_keys leads on a node. The nodes log in to each other with keys in it.
const clusterKeys = "/etc/pve/priv/authorized_keys"

// hasKey returns a test for the lines with the same key as a given one.
func hasKey(line string) func(string) bool {
	want, _ := sshkey.Parse(line)
	return func(other string) bool {
		key, ok := sshkey.Parse(other)
		return ok && key.Fingerprint == want.Fingerprint
	}
}

// sameAccess returns a test for the lines with the same key and options as a given one.
func sameAccess(line string) func(string) bool {
	want, _ := sshkey.Parse(line)
	return func(other string) bool {
		key, ok := sshkey.Parse(other)
		return ok && key.Fingerprint == want.Fingerprint && key.Options == want.Options
	}
}

// editKeys leaves comments, unknown lines and the comments of keys as they are.
func (a accountArgs) editKeys(lines []string) []string {
	lines = slices.DeleteFunc(slices.Clone(lines), func(line string) bool {
		if _, ok := sshkey.Parse(line); !ok {
			return false
		}
		if slices.ContainsFunc(a.SSHKeys, hasKey(line)) {
			return !slices.ContainsFunc(a.SSHKeys, sameAccess(line))
		}
		return a.OtherKeys == "remove" || slices.ContainsFunc(a.RevokedKeys, hasKey(line))
	})
	for _, line := range a.SSHKeys {
		if !slices.ContainsFunc(lines, hasKey(line)) {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return lines
}

// refuseKeys says no if a key that pxrun or a node logs in with would go, or get other options.
func refuseKeys(s accountState, before, after []string) *module.Refusal {
	for _, line := range before {
		key, ok := sshkey.Parse(line)
		switch {
		case !ok || slices.ContainsFunc(after, sameAccess(line)):
		case s.login && (key.Fingerprint == s.loginKey || s.loginKey == "" || strings.Contains(key.Options, "cert-authority")):
			return &module.Refusal{
				Saw: "it would remove or restrict the key " + words(key.Fingerprint+" "+key.Comment) + ", which pxrun's login may need",
				Fix: "keep that key as it is, or log in with another key first",
			}
		case s.keys.path == clusterKeys && slices.Contains(strings.Fields(s.facts["nodes"]), nodeOf(key)):
			return &module.Refusal{
				Saw: "it would remove or restrict the key " + key.Comment + ", with which that node logs in to the others",
				Fix: "leave that key to Proxmox VE",
			}
		}
	}
	return nil
}

// nodeOf is the node that a key's comment names: root@pve1 or root@pve1.example.org.
func nodeOf(key sshkey.Key) string {
	host, ok := strings.CutPrefix(key.Comment, "root@")
	if !ok {
		return ""
	}
	host, _, _ = strings.Cut(host, ".")
	return host
}

func (a accountArgs) planKeys(t module.Target, s accountState) ([]module.Change, error) {
	if !a.hasKeys() {
		return nil, nil
	}
	host := t.Host().Name
	e := edit{path: keysFile(s.home), summary: "update " + keysFile(s.home), user: a.Name}
	if s.keys.path == clusterKeys {
		e.summary, e.user = "update "+clusterKeys+", which all nodes share", ""
		if s.uid != 0 || !s.exists || a.OtherKeys == "remove" {
			return nil, &module.Refusal{
				Host: host, Gate: e.summary, Saw: "the nodes log in to each other with keys in this file",
				Want: "a task for root that keeps other keys", Fix: "name the keys to remove in revoked_keys of the account root",
			}
		}
	}
	e.change = byLines(func(lines []string) ([]string, error) {
		after := a.editKeys(lines)
		if r := refuseKeys(s, lines, after); r != nil {
			r.Host, r.Gate = host, e.summary
			return nil, r
		}
		return after, nil
	})
	return e.plan(t, s.keys)
}

package system

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/sshd"
	"github.com/pxrun/pxrun/internal/pve/sshkey"
	"github.com/pxrun/pxrun/modules/internal/login"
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

// removeKeys leaves comments, unknown lines and the comments of keys as they are.
func (a accountArgs) removeKeys(lines []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool {
		if _, ok := sshkey.Parse(line); !ok {
			return false
		}
		if slices.ContainsFunc(a.SSHKeys, hasKey(line)) {
			return !slices.ContainsFunc(a.SSHKeys, sameAccess(line))
		}
		return a.OtherKeys == "remove" || slices.ContainsFunc(a.RevokedKeys, hasKey(line))
	})
}

func (a accountArgs) editKeys(lines []string) []string {
	lines = a.removeKeys(lines)
	for _, line := range a.SSHKeys {
		if !slices.ContainsFunc(lines, hasKey(line)) {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return lines
}

// refuseKeys says no if a key that pxrun or a node logs in with would leave a file, or get other options.
func refuseKeys(s accountState, file string, before, after []string) (r *module.Refusal) {
	for _, line := range before {
		key, ok := sshkey.Parse(line)
		if !ok || slices.ContainsFunc(after, sameAccess(line)) {
			continue
		}
		if r == nil && s.login && (key.Fingerprint == s.loginKey || s.loginKey == "" || strings.Contains(key.Options, "cert-authority")) {
			r = s.logins.Unless(login.OfPxrun, &module.Refusal{
				Saw: "the task would remove or restrict the key " + words(key.Fingerprint+" "+key.Comment) + ", which pxrun's login may need",
				Fix: "keep that key as it is, or log in with another key first",
			})
		}
		if r == nil && file == clusterKeys && slices.Contains(strings.Fields(s.facts["nodes"]), nodeOf(key)) {
			r = s.logins.Unless(login.OfNodes, &module.Refusal{
				Saw: "the task would remove or restrict the key " + key.Comment + ", which that node uses to log in to the other nodes",
				Fix: "do not change that key: Proxmox VE manages it",
			})
		}
	}
	return r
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

// planKeys keeps the keys in ~/.ssh/authorized_keys. A key that must go leaves every file in which sshd looks for it.
func (a accountArgs) planKeys(ctx context.Context, t module.Target, s accountState) ([]module.Change, error) {
	if !a.hasKeys() {
		return nil, nil
	}
	changes, err := a.planKeyFile(ctx, t, s, keysFile(s.home), s.keys, a.editKeys)
	if err != nil || !s.exists || len(a.RevokedKeys) == 0 && a.OtherKeys != "remove" {
		return changes, err
	}
	files, err := s.logins.KeyFiles(ctx, sshd.User{Name: a.Name, UID: strconv.Itoa(s.uid), Home: s.home})
	if err != nil {
		return nil, err
	}
	seen := []string{s.keys.path}
	for _, file := range slices.DeleteFunc(files, func(file string) bool { return file == keysFile(s.home) }) {
		have, err := readText(ctx, t, file, textProbe(file))
		if err != nil {
			return nil, err
		}
		if slices.Contains(seen, have.path) {
			continue
		}
		more, err := a.planKeyFile(ctx, t, s, file, have, a.removeKeys)
		if err != nil {
			return nil, err
		}
		changes, seen = append(changes, more...), append(seen, have.path)
	}
	return changes, nil
}

func (a accountArgs) planKeyFile(ctx context.Context, t module.Target, s accountState, file string, have textFile,
	editKeys func(lines []string) []string,
) ([]module.Change, error) {
	host := t.Host().Name
	e := edit{path: file, summary: "update " + file}
	if strings.HasPrefix(file, strings.TrimSuffix(s.home, "/")+"/") {
		e.user = a.Name
	}
	if have.path == clusterKeys {
		e.summary, e.user = "update "+clusterKeys+", which all nodes share", ""
		if s.uid != 0 || !s.exists || a.OtherKeys == "remove" {
			return nil, &module.Refusal{
				Host: host, Gate: e.summary, Saw: "the nodes log in to each other with keys in this file",
				Want: "a task for the root account that does not remove unlisted keys",
				Fix:  "to remove keys, list them in revoked_keys in the task for the root account",
			}
		}
	}
	e.change = byLines(func(lines []string) ([]string, error) {
		after := editKeys(lines)
		if r := refuseKeys(s, have.path, lines, after); r != nil {
			r.Host, r.Gate = host, e.summary
			return nil, r
		}
		return after, nil
	})
	changes, err := e.plan(t, have)
	if lines := strings.Split(have.text, "\n"); err != nil || len(a.removeKeys(lines)) == len(lines) {
		return changes, err // a further key takes nothing away
	}
	return guardPath(ctx, s.logins, changes, login.File{Edit: login.Edit{Names: []string{file, have.path}}})
}

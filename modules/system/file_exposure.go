package system

import (
	"cmp"
	"context"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/modules/internal/exposure"
)

// The modes of a new file whose task states none. The second one assumes the usual umask.
const (
	newSecretMode fs.FileMode = 0o600
	newPlainMode  fs.FileMode = 0o644
)

// classified notes whether a content is confidential although the task does not build it from a secret.
func (c content) classified(t module.Target) content {
	c.undeclaredSecret = c.given && (t.Output().Sensitive() || secret.HasKey(string(c.text)) || isKnownSecret(t, string(c.text)))
	return c
}

// isKnownSecret reports whether a text is one of the run's secrets, or the content of a secret's file. A text that only
// contains a secret does not count, because a weak password may be an ordinary word.
func isKnownSecret(t module.Target, text string) bool {
	secrets, core := t.Output().Secrets(), strings.TrimSpace(text)
	if secrets == nil || core == "" || secrets.PrivateFileIn(text) != "" { // A private file's copy needs a stated mode instead.
		return false
	}
	return core != secret.Masked && secrets.Redact(core) == secret.Masked || slices.ContainsFunc(secrets.Files(), func(path string) bool {
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() != int64(len(text)) {
			return false
		}
		content, err := os.ReadFile(path)
		return err == nil && string(content) == text
	})
}

// isConfidential reports whether other users may read the content only by the admin's choice.
func (c content) isConfidential() bool { return c.secret || c.undeclaredSecret }

// decidesOnOthers reports whether a mode says if others may read a file that they can read now. "u+x" does not.
func (m fileMode) decidesOnOthers() bool {
	if !m.isSymbolic() {
		return m != ""
	}
	const read = uint64(exposure.OthersRead)
	return m.applyTo(uint64(newPlainMode), false)&read == m.applyTo(uint64(newPlainMode)&^read, false)&read
}

// refuseExposure refuses to put a secret into the existing file at the real path name, if the earlier tasks leave that
// file public. If the plan cannot know what they leave, it returns the reason for a forecast, and the run decides.
func refuseExposure(ctx context.Context, t module.Target, name string, shared bool) (doubt string, err error) {
	if t.Situation().Comparing { // drift reports the difference
		return "", nil
	}
	host := t.Host().Name
	file, err := exposure.Read(ctx, t, host, name)
	if err != nil {
		return "", err
	}
	planned := func(kind, path string, mode fs.FileMode) state {
		if mode == 0 {
			kind = "absent"
		}
		return state{path: path, kind: kind, mode: mode}.afterPlanned(t, path)
	}
	then := planned("file", file.Path, file.Mode)
	if then.kind != "file" {
		return "", nil
	}
	file.Mode = cmp.Or(then.mode, newPlainMode)
	for dir, mode := range file.Directories {
		file.Directories[dir] = planned("directory", dir, mode).mode
	}
	if doubt = mayAlter(t, file.Path, shared); doubt != "" && file.IsPublic() {
		t.Warn(host, "every user can read "+name+". Unless an earlier task changes that, the run refuses to write the secret: "+
			"set the argument \"mode\"")
		return doubt, nil
	}
	return "", file.Refuse(t, host)
}

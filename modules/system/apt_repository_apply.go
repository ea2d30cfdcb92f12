package system

import (
	"context"
	_ "embed"
	"encoding/base64"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
)

//go:embed apt_repository_try.sh
var trySource string

// fetchKey prints the download of $1 in base64. With a fingerprint $2 it prints only that key.
var fetchKey = shellfile.Fill(fetchKeyFile)

//go:embed apt_repository_key.sh
var fetchKeyFile string

func (a aptRepositoryArgs) download(ctx context.Context, t module.Target) (string, error) {
	out, err := askApt(ctx, t, transport.Command{Script: fetchKey, Argv: []string{a.KeyURL, a.fingerprint()}})
	var key []byte
	if err == nil {
		key, err = base64.StdEncoding.DecodeString(out)
	}
	if err == nil && armored(key) == "" {
		err = errors.New("the file is not a public OpenPGP key")
	}
	if err != nil {
		return "", fmt.Errorf("cannot download the key %s: %w", shownSources(a.KeyURL), err)
	}
	return armored(key), nil
}

// askApt runs a script that works in a temporary folder. Its error has all that the script has complained of.
func askApt(ctx context.Context, t module.Target, c transport.Command) (string, error) {
	c.Mutates, c.Timeout, c.Env = true, limit(ctx, 10*time.Minute), map[string]string{"LC_ALL": "C"}
	r, err := look(ctx, t, c)
	if err == nil && r.Exit != 0 {
		err = errors.New(shownSources(strings.Join(strings.Fields(string(r.Stderr)), " ")))
	}
	return r.Out(), err
}

// apply writes nothing into /etc/apt before apt has used the repository from a temporary folder.
func (a aptRepositoryArgs) apply(ctx context.Context, t module.Target, codename, key string) (err error) {
	if a.KeyURL != "" {
		if key, err = a.download(ctx, t); err != nil {
			return module.Untouched(err)
		}
	}
	text, argv := a.stanza(codename, key), []string{path.Base(a.file()), a.keyring()}
	if _, err := askApt(ctx, t, transport.Command{Script: trySource, Argv: argv, Stdin: []byte(text + "\n" + key)}); err != nil {
		return module.Untouched(fmt.Errorf("apt cannot use the repository %s, so nothing was changed: %w", a.Name, err))
	}
	for _, f := range [][2]string{{a.keyring(), key}, {a.file(), text}} {
		if f[1] == "" {
			continue
		}
		e := edit{path: f[0], own: true, mode: 0o644, change: func(string) (string, error) { return f[1], nil }}
		if err := e.apply(ctx, t); err != nil {
			return err
		}
	}
	return refreshLists(ctx, t)
}

// refreshLists only warns of a failure: that of another repository does not keep apt from fetching this one.
func refreshLists(ctx context.Context, t module.Target) error {
	if _, err := apt.Refresh(ctx, t, t.Host().Name); err != nil && ctx.Err() == nil {
		t.Warn(t.Host().Name, "not all package lists could be refreshed: "+err.Error())
	}
	return ctx.Err()
}

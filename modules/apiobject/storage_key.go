package apiobject

import (
	"cmp"
	"context"
	"path"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// holdsKey compares the key of a Backup Server storage, of which the API returns only the fingerprint.
func holdsKey(fingerprint string, key secret.String) bool {
	return key.Reveal() == "autogen" || strings.EqualFold(fingerprint, storage.Source{Key: key}.Fingerprint())
}

// guardStorageKey refuses a change that would remove or replace the key of a storage. A key file that the API does not
// show is noticed only in the run.
func guardStorageKey(ctx context.Context, s *reconcile.Session, a args, c *module.Change) error {
	have, err := s.Find(ctx, kindOf(a).Collection, a.Path)
	if err != nil {
		return err
	}
	fields, _ := forecast.Carried[forecast.Fields](*c)
	kind := cmp.Or(have["type"], fields["type"])
	option, file := storage.KeyFile(kind, path.Base(a.Path))
	after, _ := c.After.(map[string]any)
	_, changed := fields[option]
	writes := changed || after[option] != nil
	deletes := c.Action == module.Delete || (c.Action == module.Create && kind == "pbs")
	external := kind == "pbs" || cmp.Or(have["monhost"], fields["monhost"]) != ""
	if file == "" || !external || (!writes && !deletes) {
		return nil
	}
	refusal := &module.Refusal{
		Gate: c.Summary, Saw: "this change would remove or replace the key " + file, Look: "ls -l " + file,
		Want: "to keep the key, because the data cannot be read without it",
		Fix:  "use a storage task; if you set allow_key_loss = true, that task keeps a copy of the key",
	}
	if have[option] != "" || have["monhost"] != "" {
		return refusal
	}
	host, apply := c.Host, c.Apply
	c.Apply = func(ctx context.Context, t module.Target) error {
		r, err := members.Try(ctx, t, host, transport.Command{Argv: []string{"test", "!", "-s", file}, Timeout: time.Minute})
		if err != nil {
			return err
		}
		if r.Exit != 0 {
			return refusal
		}
		return apply(ctx, t)
	}
	return nil
}

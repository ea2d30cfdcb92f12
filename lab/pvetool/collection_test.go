package pvetool_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

func TestCollectionsShareAFileAndKeepSecretsApart(t *testing.T) {
	m := machine.New(machine.Options{Name: "pve1"})
	defer m.Close()
	var api pvetool.API
	m.Register("pvesh", api.Shell)
	files := pvetool.ClusterFS{
		Locked:  func(_ context.Context, _ *vfs.View, _ io.Writer, _ string, code func() error) error { return code() },
		Replace: func(v *vfs.View, name string, data []byte) error { return v.WriteFile(name, data, 0o640) },
	}
	for _, kind := range []string{"hook", "mail"} {
		for _, route := range (pvetool.Collection{
			Path: "/" + kind, Key: "name", File: "/etc/pve/n.cfg", Delete: true,
			Secrets: pvetool.SecretStore{Sections: "/etc/pve/priv/n.cfg"},
			Builtin: []pvetool.Section{{Type: "mail", ID: "root"}},
			Types: map[string]map[string]pvetool.Option{kind: {
				"to": {Array: true}, "key": {Array: true, Secret: true}, "mode": {Fixed: true, Default: "all"},
			}},
			Check: func(_ context.Context, _ pvetool.Request, e *pvetool.Edit) error {
				if e.Verb == "delete" && len(e.Old.List("key")) > 0 {
					return errors.New("has keys")
				}
				return nil
			},
			Failed: map[string]string{"delete": "cannot delete"},
		}).Routes(files) {
			api.Handle(route)
		}
	}
	for _, step := range [][2]string{
		{"pvesh get /mail", `[{"name":"root"}]`},
		{"pvesh create /hook --name 1", "invalid configuration ID '1'"},
		{"pvesh create /hook --name web --to a --to b --key k1 --key k2; pvesh get /hook", `[{"mode":"all","name":"web","to":["a","b"]}]`},
		{"pvesh get /mail/web", "'web' does not exist"},
		{"pvesh set /hook/web --mode any", "unable to parse option"},
		{"pvesh set /hook/web --to c; pvesh get /hook/web", `"to":["c"]`},
		{"cat /etc/pve/n.cfg /etc/pve/priv/n.cfg", "hook: web\n\tmode all\n\tto c\n\nhook: web\n\tkey k1\n\tkey k2\n"},
		{"pvesh delete /hook/web", "cannot delete: has keys"},
		{"pvesh set /hook/web --delete key --delete to; pvesh delete /hook/web; grep -c web /etc/pve/priv/n.cfg; pvesh get /hook", "0\n[]"},
	} {
		var out bytes.Buffer
		m.Exec(t.Context(), machine.Proc{Argv: []string{"sh", "-c", step[0]}, Stdout: &out, Stderr: &out})
		require.Contains(t, out.String(), step[1], step[0])
	}
}

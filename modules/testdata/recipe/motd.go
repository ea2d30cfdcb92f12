package system

import (
	"context"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

const (
	motdPath = "/etc/motd"
	motdPage = "```hcl\n" + `task "motd" "welcome" { text = "Welcome" }` + "\n```\n"
)

type motdArgs struct {
	Text string `hcl:"text" doc:"The message." example:"Welcome"`
}

func (motdArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Files}
}

func (motdArgs) Footprint() traits.Footprint {
	paths := []string{motdPath}
	return traits.Footprint{Reads: traits.System, ReadPaths: paths, Writes: traits.Listed, WritePaths: paths}
}

func newMotd() module.Module {
	spec := module.Spec{Name: "motd", Summary: "Set the login message", Doc: motdPage}
	return module.Define(spec, module.Funcs[motdArgs, struct{}]{Plan: planMotd})
}

func planMotd(ctx context.Context, t module.Target, args motdArgs) ([]module.Change, error) {
	host := t.Host().Name
	read := transport.Command{Script: `[ ! -e "$1" ] || cat "$1"`, Argv: []string{motdPath}}
	result, err := members.Exec(ctx, t, host, read)
	if err != nil {
		return nil, err
	}
	have := string(result.Stdout)
	want := args.Text + "\n"
	if have == want {
		return nil, nil
	}
	return []module.Change{{
		ID: host + "/motd", Host: host, Summary: "write " + motdPath, Action: module.Update, Before: have, After: want,
		Apply: func(ctx context.Context, t module.Target) error {
			conn, err := t.Conn(ctx, host)
			if err != nil {
				return err
			}
			return conn.Put(ctx, transport.File{Path: motdPath, Content: strings.NewReader(want), Size: int64(len(want))})
		},
	}}, nil
}

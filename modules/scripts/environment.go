package scripts

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lua"
	"github.com/zclconf/go-cty/cty"
)

// access is what a task allows its script.
type access struct {
	origin  origin
	secrets map[string]secret.String
	http    bool // it may ask servers
	changes bool // it may change hosts, where the run may
	runbook bool // it changes hosts through Hands
	undos   lua.Undos
	posts   *postGuard
	// stop, if set, ends the script at its first change.
	stop func(reason string) error
	// sleep, if set, replaces the sleep of the run.
	sleep func(context.Context, time.Duration) error
}

// environment is what a script of a task may reach: every host of the site, and the cluster.
func environment(t module.Target, a access) lua.Environment {
	connect := looking(t)
	if a.changes {
		connect = changing(t)
	}
	clock := &runClock{now: func() time.Time { return t.WallTime() }, sleep: t.Sleep}
	if a.sleep != nil {
		clock.sleep = a.sleep
	}
	env := lua.Environment{
		Now: clock.Now, Sleep: clock.Sleep, Undos: a.undos, Variable: variablesOf(t.Site()),
		Secret: func(_ context.Context, name string) (secret.String, error) {
			if value, ok := a.secrets[name]; ok {
				return value, nil
			}
			return secret.String{}, fmt.Errorf("the task does not pass the secret %q to the script: write secrets = { %s = secret.%s }", name, name, name)
		},
	}
	a.origin.hideVariables(&env)
	if a.http {
		allowRequests(&env, t, a.posts)
	}
	for _, h := range t.Site().Hosts {
		remote := host(h, func(ctx context.Context, name string) (transport.Conn, error) {
			conn, err := connect(ctx, name)
			if err != nil {
				return nil, err
			}
			// A script may print what it reads, also line by line.
			secrets := t.Output().Secrets()
			pve.LearnSecrets(ctx, conn, secrets, h, t.Run(), t.Warn)
			if a.stop != nil {
				conn = stoppingConn{conn, a.stop}
			}
			return transport.Trace(name, func(c transport.Traced) { secrets.Recognize(string(c.Result.Stdout)) })(conn), nil
		})
		if a.changes {
			remote = secretKeeper{remote, t}
		}
		env.Hosts = append(env.Hosts, remote)
	}
	if t.Cluster() != nil {
		c := clusterOf(t)
		c.live = a.changes || a.runbook
		c.hosts = env.Hosts
		if a.changes {
			c.perform = inPlace(t)
		}
		if a.stop != nil {
			c.perform = func(context.Context, string, string, guestPlan) (bool, error) {
				return false, a.stop("changes a guest")
			}
		}
		env.Cluster = c
	}
	return env
}

// looking connects to hosts that are only looked at.
func looking(t module.Target) func(ctx context.Context, host string) (transport.Conn, error) {
	return func(ctx context.Context, host string) (transport.Conn, error) {
		conn, err := t.Conn(ctx, host)
		if err != nil {
			return nil, err
		}
		return transport.ReadOnly(conn), nil
	}
}

// changing connects to hosts that may be changed: those that the selection of the run leaves out are only looked at.
func changing(t module.Target) func(ctx context.Context, host string) (transport.Conn, error) {
	return func(ctx context.Context, host string) (transport.Conn, error) {
		if !t.Selected(host) {
			conn, err := looking(t)(ctx, host)
			return stoppingConn{conn, func(string) error { return excludedHost(t, host) }}, err
		}
		h, _ := t.Site().Host(host)
		if c := t.Cluster(); c != nil && h.Cluster != "" && h.Cluster != c.Name && host != t.Host().Name {
			t.Warn(host, fmt.Sprintf("the script uses this node, which belongs to the cluster %q, but the run is for the cluster %q", h.Cluster, c.Name))
		}
		return t.Conn(ctx, host)
	}
}

// excludedHost is the error of a change on a host outside --limit. A resume cannot widen the limit.
func excludedHost(t module.Target, host string) error {
	return fmt.Errorf("--limit excludes %s from the run. To include that host, start a new run with --limit %s,%[1]s", host, strings.Join(limitOf(t), ","))
}

// clusterOf is the cluster of the run, as scripts see it.
func clusterOf(t module.Target) *cluster {
	return &cluster{wanted: t.Cluster(), site: t.Site(), connect: looking(t), target: t}
}

func host(h inventory.Host, connect func(ctx context.Context, host string) (transport.Conn, error)) lua.Host {
	info := lua.HostInfo{Name: h.Name, Address: h.Address, Cluster: h.Cluster, Groups: h.Groups, Vars: map[string]lua.Value{}}
	for name, v := range h.Vars {
		info.Vars[name] = value(v)
	}
	if tags, ok := info.Vars["tags"].([]lua.Value); ok {
		for _, tag := range tags {
			if text, ok := tag.(string); ok {
				info.Tags = append(info.Tags, text)
			}
		}
	}
	return &lua.Remote{
		Info:    info,
		Connect: func(ctx context.Context) (transport.Conn, error) { return connect(ctx, h.Name) },
		ReadFacts: func(ctx context.Context, conn transport.Conn) (map[string]lua.Value, error) {
			facts, err := pve.Facts(ctx, conn)
			if err != nil {
				return nil, err
			}
			if facts == cty.NilVal {
				return nil, errors.New(h.Name + ": facts are not available")
			}
			return named(facts), nil
		},
	}
}

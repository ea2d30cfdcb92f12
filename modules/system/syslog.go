package system

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net/netip"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed syslog.md
var syslogDoc string

const syslogFile = "/etc/rsyslog.d/90-pxrun.conf"

type syslogArgs struct {
	Server   string `hcl:"server,optional" doc:"The address or name of the syslog server." example:"192.0.2.50"`
	Port     int    `hcl:"port,optional" doc:"The port of the syslog server." default:"514" min:"1" max:"65535"`
	Protocol string `hcl:"protocol,optional" doc:"How messages are sent." default:"udp" oneof:"udp tcp"`
	Severity string `hcl:"severity,optional" doc:"The lowest severity that is sent." default:"info" oneof:"debug info notice warning err crit alert emerg"`
	Ensure   string `hcl:"ensure,optional" doc:"Whether messages are forwarded." default:"present" oneof:"present absent"`
}

// Traits implements traits.Declarer.
func (syslogArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Notifications, Rank: 4, Effects: forecast.Installs}
}

var serverName = lazy.Compile(`^[A-Za-z0-9][A-Za-z0-9_.-]*$`)

// Validate checks what the tags can't say.
func (a syslogArgs) Validate() error {
	address, err := netip.ParseAddr(a.Server)
	if err == nil && address.Zone() == "" || serverName.MatchString(a.Server) || a.Server == "" && a.Ensure == "absent" {
		return nil
	}
	return schema.At("server", errors.New("specify an address or a name, without a port"))
}

func rsyslogPackage() apt.Request {
	return apt.Request{Names: []string{"rsyslog"}, State: apt.Present, UpdateCache: true}
}

func rsyslogService() serviceArgs {
	return serviceArgs{Name: "rsyslog", State: "started", Enabled: new(true)}
}

func newSyslog() module.Module {
	return module.Define(module.Spec{
		Name: "syslog", Summary: "Forward a host's log to a remote syslog server", Doc: syslogDoc,
	}, module.Funcs[syslogArgs, struct{}]{
		Probes: func(t module.Target, a syslogArgs) []module.Probe {
			if a.Ensure == "absent" {
				return probesOf(t, textProbe(syslogFile), rsyslogService().show())
			}
			return probesOf(t, textProbe(syslogFile), rsyslogService().show(), rsyslogPackage().Probe())
		},
		Plan: planSyslog,
	})
}

// config has a queue of its own that drops messages when it is full, so that a dead server never blocks logging.
func (a syslogArgs) config(string) (string, error) {
	if a.Ensure == "absent" {
		return "", nil
	}
	return fmt.Sprintf(`# Written by pxrun.
*.%s action(type="omfwd" target=%q port="%d" protocol=%q
  action.resumeRetryCount="-1" queue.type="LinkedList" queue.size="10000" queue.timeoutEnqueue="0")
`, a.Severity, a.Server, a.Port, a.Protocol), nil
}

func planSyslog(ctx context.Context, t module.Target, a syslogArgs) ([]module.Change, error) {
	if o := module.ClaimOnHost(t, "log forwarding"); o.Ensure(a.Ensure) {
		o.Arguments(a, "server", "port", "protocol", "severity")
		module.ClaimOnHost(t, "package rsyslog").Ensure("present")
		module.ClaimOnHost(t, "unit rsyslog.service").Set("state", "started")
	}
	have, err := readText(ctx, t, syslogFile, textProbe(syslogFile))
	if err != nil {
		return nil, err
	}
	host, service := t.Host().Name, rsyslogService()
	unit, _, err := readUnit(ctx, t, service)
	if err != nil {
		return nil, err
	}
	e := edit{path: syslogFile, summary: "stop forwarding the log", change: a.config, own: true, validate: `rsyslogd -N1 -f "$1"`}
	if a.Ensure == "absent" {
		if unit.active == "active" {
			e.before = transport.Command{Script: restartWithout, Argv: []string{syslogFile}}
		}
		return e.plan(t, have)
	}
	changes, err := apt.Plan(ctx, t, host, rsyslogPackage())
	if err != nil {
		return nil, err
	}
	if len(changes) > 0 {
		unit = unitState{active: "inactive", file: "enabled"}
	}
	// It is stopped before the write, so that an interrupted run cannot leave it running with the old file unnoticed.
	// Each message would start it again through the socket.
	e.summary, e.before = "stop rsyslog and configure forwarding", transport.Command{Script: stopRsyslog}
	if unit.active == "active" || len(changes) > 0 {
		e.restore.Argv = []string{"systemctl", "start", "rsyslog.service"}
	}
	written, err := e.plan(t, have)
	if err != nil {
		return nil, err
	}
	if len(written) > 0 {
		unit.active = "inactive"
	}
	started, err := service.decide(host, unit)
	return append(append(changes, written...), changesOfSteps(started)...), err
}

// restartWithout restarts rsyslog before the file $1 is removed. What is left of it tells a later run to repeat that.
var restartWithout = safefile.Script("restart rsyslog without a file",
	`rewrite "$1" echo '# pxrun is removing this file.' && systemctl restart rsyslog.service`)

const stopRsyslog = "systemctl stop syslog.socket 2>/dev/null; systemctl stop rsyslog.service"

package network

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/reach"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/sourcegraph/conc/pool"
)

//go:embed network_check.md
var networkCheckDoc string

type networkCheckArgs struct {
	Duration time.Duration `hcl:"duration,optional" default:"10s" min:"1s" max:"10m" doc:"How long the links are measured."`
	Links    []int         `hcl:"links,optional" each_min:"0" each_max:"7" doc:"Corosync link numbers (default: the declared links, or all)." example:"[0, 1]"`
	MaxRTT   time.Duration `hcl:"max_rtt,optional" default:"5ms" min:"0s" doc:"Average round-trip time that fails the check."`
	WarnRTT  time.Duration `hcl:"warn_rtt,optional" default:"2ms" min:"0s" doc:"Average round-trip time that causes a warning."`
	MaxLoss  float64       `hcl:"max_loss,optional" default:"0" min:"0" max:"100" doc:"Maximum packet loss in percent."`
	MTU      int           `hcl:"mtu,optional" min:"576" max:"65536" doc:"Unfragmented packet size (default: each interface's MTU)."`
	MinSpeed int           `hcl:"min_speed,optional" min:"0" doc:"Minimum Mbit/s of each bond member." example:"10000"`
	Bonds    []bondArgs    `hcl:"bond,block" doc:"Bonds that every node must have."`
}

// Traits implements traits.Declarer.
func (*networkCheckArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Checks, Rank: 3}
}

type bondArgs struct {
	Name    string   `hcl:"name,label" doc:"The name of the bond."`
	Mode    string   `hcl:"mode" doc:"The expected bond mode." oneof:"balance-rr active-backup balance-xor broadcast 802.3ad balance-tlb balance-alb"`
	Members []string `hcl:"members,optional" doc:"Expected NICs (default: any two or more)." example:"[\"eno1\", \"eno2\"]"`
}

// Validate checks what belongs together.
func (a *networkCheckArgs) Validate() error {
	if a.WarnRTT > a.MaxRTT {
		return schema.At("warn_rtt", errors.New("must not be more than max_rtt"))
	}
	return nil
}

func (a *networkCheckArgs) wants(link int) bool {
	return len(a.Links) == 0 || slices.Contains(a.Links, link)
}

type networkCheckOut struct {
	Links    []string `hcl:"links" doc:"Measurements for each link between two nodes."`
	WorstRTT float64  `hcl:"worst_rtt_ms" doc:"The longest average round trip, in milliseconds."`
	Lost     int      `hcl:"lost" doc:"How many packets were lost."`
	Bonds    []string `hcl:"bonds" doc:"The bonds with their state, one line each."`
}

func networkCheck() module.Module {
	return module.Define(module.Spec{
		Name: "network_check", Summary: "Measure the links between the nodes, and check bonds and MTU", Doc: networkCheckDoc, Scope: module.PerCluster,
		Purpose: module.Check,
	}, module.Funcs[networkCheckArgs, networkCheckOut]{
		Probes: func(t module.Target, _ networkCheckArgs) []module.Probe {
			var list []module.Probe
			if t.Cluster() != nil {
				for _, name := range t.Cluster().Nodes {
					list = append(list, module.Probe{Host: name, Command: pve.ProbeNode(pve.Options{})})
				}
			}
			return list
		},
		Plan: func(ctx context.Context, t module.Target, args networkCheckArgs) ([]module.Change, error) {
			return nil, planCheck(ctx, t, args)
		},
		Read: readCheck,
	})
}

// readDuration is how long the links are measured for the outputs: the judgement has been made by then.
const readDuration = 2 * time.Second

func readCheck(ctx context.Context, t module.Target, args networkCheckArgs) (networkCheckOut, error) {
	args.Duration = min(args.Duration, readDuration)
	out := networkCheckOut{Links: []string{}, Bonds: []string{}}
	v, err := measure(ctx, t, args)
	if err != nil {
		return out, err
	}
	for _, r := range v.reports {
		for _, a := range r.links {
			out.Links = append(out.Links, fmt.Sprintf("%s to %s on link %d: %s", r.host, a.Way.To, a.Way.Link, describeResult(a)))
			out.WorstRTT = max(out.WorstRTT, float64(a.Trips.Average)/float64(time.Millisecond))
			out.Lost += a.Trips.Sent - a.Trips.Received
		}
		for _, b := range r.bonds {
			out.Bonds = append(out.Bonds, fmt.Sprintf("%s %s: %s", r.host, b.Name, describe(b)))
		}
	}
	return out, nil
}

func describe(b pve.Bond) string {
	members := make([]string, len(b.Members))
	for i, m := range b.Members {
		members[i] = m.Name + " down"
		if m.Up {
			members[i] = fmt.Sprintf("%s %d Mbit/s", m.Name, m.Speed)
		}
	}
	return b.Mode + ", " + strings.Join(members, ", ")
}

var errNoCluster = errors.New(`the runbook has no cluster: add "cluster = cluster.<name>" to it`)

func planCheck(ctx context.Context, t module.Target, args networkCheckArgs) error {
	if members.NetworkComing(t) != "" {
		return nil // the task is planned again when its turn comes
	}
	v, err := measure(ctx, t, args)
	if err != nil {
		return err
	}
	var refusals module.Refusals
	for _, p := range v.judge(args) {
		if p.warn {
			t.Warn(p.host, p.saw)
			continue
		}
		refusals = append(refusals, module.WithOverride(&module.Refusal{
			Host: p.host, Gate: "network check", Saw: p.saw, Want: p.want, Look: p.look, Fix: p.fix,
		}, p.override))
	}
	if len(refusals) > 0 {
		return refusals
	}
	return nil
}

// measure asks all nodes at once, one round trip for each beside the read of their states.
func measure(ctx context.Context, t module.Target, args networkCheckArgs) (*networkView, error) {
	if t.Cluster() == nil {
		return nil, errNoCluster
	}
	v := &networkView{wanted: pve.WantedCluster(t.Cluster(), t.Site())}
	var errs []error
	for _, s := range pve.ReadCluster(ctx, t.Cluster().Nodes, pve.Options{}, t.Conn) {
		if s.Err != nil && !t.Selected(s.Host) {
			t.Warn(s.Host, "not checked: the node is unreachable and "+offline.WhyExcluded(t, s.Host))
			v.absent = append(v.absent, s.Host)
			v.wanted.Nodes = slices.DeleteFunc(v.wanted.Nodes, func(n pve.WantedNode) bool { return n.Name == s.Host })
			continue
		}
		v.states, errs = append(v.states, s), append(errs, s.Err)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	v.wanted = v.wanted.WithMemberLinks(v.states)
	asked := v.probes(args)
	v.reports = make([]report, len(v.states))
	failed := make([]error, len(v.states))
	p := pool.New().WithMaxGoroutines(64)
	for i, s := range v.states {
		p.Go(func() {
			out, err := ask(ctx, t, s.Host, asked[s.Host], args.Duration)
			v.reports[i], failed[i] = parseReport(s.Host, asked[s.Host], out), err
		})
	}
	p.Wait()
	return v, errors.Join(failed...)
}

func ask(ctx context.Context, t module.Target, host string, probes []reach.Probe, duration time.Duration) (string, error) {
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return "", err
	}
	const every = 200 * time.Millisecond
	c := reach.Command(probes, reach.Pace{Count: max(5, int(duration/every)), Every: every})
	c.Script, c.Own = cardsScript+c.Script, true
	r, err := conn.Run(ctx, c)
	if err != nil {
		return "", fmt.Errorf("%s: cannot measure the network: %w", host, err)
	}
	return r.Out(), nil
}

// cardsScript reads the bonds and the cards' duplex.
const cardsScript = `# read the network cards
for f in /proc/net/bonding/*; do
	if [ -f "$f" ]; then sed "s/^/bond ${f##*/} /" "$f"; fi
done
for f in /sys/class/net/*/duplex; do
	if [ -f "$f" ]; then n=${f%/duplex}; echo "card ${n##*/} $(cat "$f" 2>/dev/null)"; fi
done
`

package canned

import (
	"context"
	"regexp"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/inventory"
)

// Fact is something that holds of a cluster. A later one overrules an earlier one.
type Fact func(*Cluster)

// All joins facts, of which any may be nil.
func All(facts ...Fact) Fact {
	return func(c *Cluster) {
		for _, fact := range facts {
			if fact != nil {
				fact(c)
			}
		}
	}
}

// Guest has a config of some lines. With a rootfs it is a container.
func Guest(id int, node string, lines ...string) Fact {
	return func(c *Cluster) { c.guests[id] = cannedGuest{node, strings.Join(lines, "\n") + "\n"} }
}

// Gone removes a guest.
func Gone(id int) Fact { return func(c *Cluster) { delete(c.guests, id) } }

// Running says that a guest runs.
func Running(id int) Fact { return func(c *Cluster) { c.running[id] = true } }

// Stopped says that it no longer does.
func Stopped(id int) Fact { return func(c *Cluster) { delete(c.running, id) } }

// Members are the nodes that the cluster lists. The inventory keeps its three.
func Members(nodes ...string) Fact { return func(c *Cluster) { c.members = nodes } }

// Unseen is a node that the others see offline.
func Unseen(node string) Fact { return func(c *Cluster) { c.offline[node] = true } }

// Silent is a node that pxrun cannot connect to.
func Silent(node string) Fact { return func(c *Cluster) { c.silent[node] = true } }

// Off is a node that is unseen and silent.
func Off(node string) Fact { return All(Unseen(node), Silent(node)) }

// Back is a node that is neither.
func Back(node string) Fact {
	return func(c *Cluster) {
		delete(c.offline, node)
		delete(c.silent, node)
	}
}

// Alive is an address that answers pings. No other does.
func Alive(address string) Fact { return func(c *Cluster) { c.alive[address] = true } }

// Read is the answer to the frame.Read of a name. NAME@NODE is for one node only.
func Read(name, text string) Fact { return ReadExits(name, 0, text) }

// Unread is a frame.Read that fails.
func Unread(name string) Fact { return ReadExits(name, 2, "Input/output error") }

// Missing is a frame.Read whose file does not exist.
func Missing(name string) Fact { return ReadExits(name, 1, "No such file or directory") }

// ReadExits is Read with an exit status.
func ReadExits(name string, exit int, text string) Fact {
	return func(c *Cluster) { c.reads[name] = frame.Answer{Text: []byte(text), RC: exit} }
}

// Cut is a probe of which no read is answered.
func Cut(probe transport.Command) Fact { return func(c *Cluster) { c.cut[probe.Script] = true } }

// compile reads a pattern: a regular expression whose dot matches line breaks too.
func compile(pattern string) *regexp.Regexp { return regexp.MustCompile("(?s)" + pattern) }

// Says is the output of the commands that match a pattern. It sees "NODE: ", and then the script, the arguments and
// the input. A call of the API looks like pvesh.
func Says(pattern, stdout string) Fact { return Exits(pattern, 0, stdout, "") }

// Fails is Says for a command that fails.
func Fails(pattern, stderr string) Fact { return Exits(pattern, 1, "", stderr) }

// Exits is Says with all of a result.
func Exits(pattern string, exit int, stdout, stderr string) Fact {
	a := answer{compile(pattern), transport.Result{Exit: exit, Stdout: []byte(stdout), Stderr: []byte(stderr)}}
	return func(c *Cluster) { c.answers = append(c.answers, a) }
}

// After makes facts hold once a command has run that matches a pattern.
func After(pattern string, facts ...Fact) Fact {
	e := effect{compile(pattern), All(facts...)}
	return func(c *Cluster) { c.effects = append(c.effects, e) }
}

// Limit is --limit.
func Limit(nodes ...string) Fact { return func(c *Cluster) { c.Target.Limit = nodes } }

// Skipped is a node that the run skips, because it was off when the run was planned. Without Off, it is on again.
func Skipped(node string) Fact {
	return func(c *Cluster) { c.Target.Offline = append(c.Target.Offline, node) }
}

// Approved is the task's change in the approved plan.
func Approved(change module.Change) Fact {
	return func(c *Cluster) { c.Target.Situated.Approved = []module.Change{change} }
}

// Declared is another task of the runbook, which is not planned.
func Declared(m module.Module, name, args string) Fact {
	return func(c *Cluster) { c.Target.Declared[name] = testkit.Args(c.tb, m, unfold(args)) }
}

// Earlier plans another task first. It must come after the facts about the cluster.
func Earlier(m module.Module, args string) Fact {
	return func(c *Cluster) {
		changes, err := m.Plan(c.tb.Context(), c.Target, testkit.Args(c.tb, m, unfold(args)))
		if err != nil {
			c.tb.Fatalf("the earlier task: %v", err)
		}
		for _, change := range changes {
			c.Target.Earlier = append(c.Target.Earlier, traits.Planned(m.Spec().Name, traits.Of(m).Effects, change))
		}
		c.Target.Situated.Step += "+"
	}
}

// Shows is the host key of a replaced machine. Without it, none answers.
func Shows(key transport.HostKey) Fact { return func(c *Cluster) { c.Target.Key = key } }

// Confirms is a person who answers every question with yes. Without it, the answer is no.
func Confirms(c *Cluster) { c.Target.OnConfirm = func(string) error { return nil } }

// Gate is a gate block of the site, with its verdict.
func Gate(name string, verdict error) Fact {
	return func(c *Cluster) {
		c.Target.SiteGates = append(c.Target.SiteGates, module.Gate{Name: name, Ask: func(context.Context) error { return verdict }})
	}
}

// Neighbour is another cluster of the site, with the one node pve9. With Silent("pve9") it does not answer.
func Neighbour(name string, facts ...Fact) Fact {
	return func(c *Cluster) {
		const node = "pve9"
		site := c.Target.Whole
		site.Clusters = append(site.Clusters, &inventory.Cluster{Name: name, Nodes: []string{node}})
		c.Target.Conns[node] = conn{New(c.tb, Members(node), All(facts...)), node}
	}
}

package ceph

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Cluster is what one node says of the whole Ceph cluster.
type Cluster struct {
	From   string
	Unread map[string]string
	Conf   *Conf // nil without /etc/pve/ceph.conf
	// Keyring says that the administrator's key is there, without which no command works.
	Keyring  bool
	Storages []config.Section
	// Firewall says that the cluster's firewall is enabled.
	Firewall bool
	// Answers says that the monitors answered and all of the following is there; Silence is why they did not.
	Answers     bool
	Silence     string
	Status      *Status
	Map         *OSDMap
	Rules       []Rule
	Filesystems []Filesystem
	// NotUnderstood is the unread output in the answers.
	NotUnderstood forms.List

	// store is the answers to keysQuestion and sizesQuestion.
	store map[string]string
	// unable says that the node did not ask the monitors at all.
	unable bool
}

// clusterTimeout bounds all reads of clusterProbe.
const clusterTimeout = 120 * time.Second

// MapQuestions are those that ParseDump and Locate need.
var MapQuestions = []Question{Ask("dump", "osd dump"), Ask("tree", "osd tree"), Ask("metadata", "osd metadata")}

var clusterQuestions = slices.Concat([]Question{Ask("status", "status")}, MapQuestions,
	[]Question{Ask("rules", "osd crush rule dump"), Ask("fs", "fs ls"), sizesQuestion, keysQuestion})

// monitorsRead needs pmxcfs, which has Ceph's configuration and key.
func monitorsRead() frame.Read {
	read := Read("ceph", Seconds, IfAble, clusterQuestions...)
	read.Pmxcfs = true
	return read
}

var clusterProbe = sync.OnceValue(func() transport.Command {
	return frame.Command(clusterTimeout, frame.InFamily(forms.Ceph,
		pve.CephFile.Read("conf"),
		frame.Read{Name: "keyring", Seconds: readSeconds, Command: ifPresent("ls", "/etc/pve/priv/ceph.client.admin.keyring"), Pmxcfs: true},
		pve.StorageFile.Read("storages"),
		frame.Read{Name: "firewall", Seconds: readSeconds, Command: ifPresent(`grep -isE "^ *enable: *[1-9]"`, "/etc/pve/firewall/cluster.fw"), Pmxcfs: true},
		monitorsRead(),
	)...)
})

// ifPresent returns a command that runs a program on a file of pmxcfs. If the file is absent, it fails without output
// and starts no process.
func ifPresent(program, file string) string {
	return `sh -c '` + frame.Present + `present ` + file + ` && ` + program + ` ` + file + `'`
}

// ProbeCluster is the command that ReadCluster runs: the same text each time.
func ProbeCluster() transport.Command { return clusterProbe() }

// ReadCluster asks one node.
func ReadCluster(ctx context.Context, host string, conn transport.Conn) (*Cluster, error) {
	answers, err := frame.Ask(ctx, conn, clusterProbe())
	if err != nil {
		return nil, fmt.Errorf("cannot read Ceph's state from %s: %w", host, err)
	}
	return ParseCluster(host, answers), nil
}

// ReadAny asks nodes in turn until one has Ceph's answer, or knows that there is no Ceph. Otherwise it returns what says
// most about the silence. It fails if no node can be read.
func ReadAny(
	ctx context.Context, hosts []string, connect func(context.Context, string) (transport.Conn, error),
) (*Cluster, error) {
	var best *Cluster
	failure := errors.New("no node is available to query Ceph's state")
	tries := 0
	for _, host := range hosts {
		var c *Cluster
		conn, err := connect(ctx, host)
		if err == nil {
			c, err = ReadCluster(ctx, host, conn)
		}
		switch {
		case err != nil:
			failure = err
		case c.Answers, c.Conf == nil && len(c.Unread) == 0:
			return c, nil
		case c.unable:
			best = cmp.Or(best, c)
		case best != nil && len(best.NotUnderstood) > 0: // unread output says more than another node's failure
			tries++
		default:
			best = c
			tries++
		}
		if tries == Tries {
			break
		}
	}
	if best == nil {
		return nil, failure
	}
	return best, nil
}

// ParseCluster reads the answers to ProbeCluster.
func ParseCluster(host string, answers frame.Answers) *Cluster {
	c := &Cluster{From: host, Unread: answers.Unread("conf", "keyring", "storages"), NotUnderstood: answers.NotUnderstood()}
	if conf := answers.Get("conf"); conf.RC == 0 {
		c.Conf = ParseConf(conf.Text)
	}
	c.Keyring = answers.Get("keyring").RC == 0
	c.Storages, _ = config.ParseSections(answers.Text("storages"))
	c.Firewall = len(answers.Text("firewall")) > 0
	if answers.NotUnderstood().Has("ceph") {
		c.Silence = string(answers.Get("ceph").Text)
		return c
	}
	c.conversation(answers.Get("ceph"))
	return c
}

// conversation reads what the monitors said.
func (c *Cluster) conversation(a frame.Answer) {
	parts := ParseAnswers(string(a.Text))
	for _, q := range clusterQuestions {
		if a.RC == 0 && parts[q.Name].RC != 0 {
			a = parts[q.Name]
			if parts["status"].RC == 0 {
				c.Silence = fmt.Sprintf("the query %q failed: %s", q, parts.Failure(q.Name))
				return
			}
		}
	}
	switch {
	case a.RC == Elsewhere, a.RC != 0 && c.Conf.lacksMonitors():
		c.Silence = "this node has no connection to a monitor"
		c.unable = true
		return
	case a.Hung():
		c.Silence = "the monitors did not respond"
		return
	case a.RC == 1 && strings.Contains(string(a.Text), "timed out"):
		c.Silence = "the monitors did not respond within 10 s"
		return
	case a.RC != 0:
		c.Silence = fmt.Sprintf("ceph failed (exit %d): %s", a.RC, lastLine(a.Text))
		return
	}
	var err error
	fail := func(e error) {
		if err == nil {
			err = e
		}
	}
	var e error
	if c.Status, e = ParseStatus(JSONOf(parts.Text("status"))); e != nil {
		fail(e)
	}
	if c.Map, e = ParseDump(JSONOf(parts.Text("dump"))); e != nil {
		fail(e)
	} else {
		if e = c.Map.addTree(JSONOf(parts.Text("tree"))); e != nil {
			fail(e)
		}
		if e = c.Map.addMetadata(JSONOf(parts.Text("metadata"))); e != nil {
			fail(e)
		}
	}
	if c.Rules, e = ParseRules(JSONOf(parts.Text("rules"))); e != nil {
		fail(e)
	}
	if c.Filesystems, e = ParseFilesystems(JSONOf(parts.Text("fs"))); e != nil {
		fail(e)
	}
	if err != nil {
		c.Silence = "invalid response from the monitors: " + err.Error()
		c.NotUnderstood = slices.Concat(c.NotUnderstood, forms.EssentialUnreadIn(err))
		return
	}
	c.store = parseStore(parts.Text(keysQuestion.Name) + "\n" + parts.Text(sizesQuestion.Name))
	c.Answers = true
}

// JSONOf is the line that holds the answer; Ceph's libraries print warnings of their own around it.
func JSONOf(text string) []byte {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "{") || strings.HasPrefix(line, "[") {
			return []byte(line)
		}
	}
	return []byte(text)
}

func lastLine(text []byte) string {
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return lines[len(lines)-1]
}

// Storage returns the entry of an id.
func (c *Cluster) Storage(id string) (config.Section, bool) {
	if c == nil {
		return config.Section{}, false
	}
	return config.FindSection(c.Storages, id)
}

// Filesystem returns the CephFS of a name.
func (c *Cluster) Filesystem(name string) (Filesystem, bool) {
	return lists.Find(c.Filesystems, func(f Filesystem) bool { return f.Name == name })
}

// Rule returns the CRUSH rule of a name.
func (c *Cluster) Rule(name string) (Rule, bool) {
	return lists.Find(c.Rules, func(r Rule) bool { return r.Name == name })
}

// StatusCommand asks for the status alone, for waits.
var StatusCommand = Query(Ask("", "status"))

// StatusOf reads the answer to StatusCommand.
func StatusOf(out []byte) (*Status, error) { return ParseStatus(JSONOf(string(out))) }

package firewall

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"al.essio.dev/pkg/shellescape"
	fw "github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/transport"
)

// place is a scope with the name of its node or the ID of its guest.
type place struct {
	scope fw.Scope
	name  string
}

var clusterPlace = place{scope: fw.Cluster}

func (p place) path() string {
	switch p.scope {
	case fw.Node:
		return "/etc/pve/nodes/" + p.name + "/host.fw"
	case fw.Guest:
		return "/etc/pve/firewall/" + p.name + ".fw"
	default:
		return "/etc/pve/firewall/cluster.fw"
	}
}

func (p place) id() string { return path.Join("firewall", string(p.scope), p.name) }

func (p place) String() string {
	if p == clusterPlace {
		return "the cluster"
	}
	return string(p.scope) + " " + p.name
}

// texts are the contents of files by their paths.
type texts map[string]string

func (ts texts) file(p place) fw.File { return fw.Parse(p.scope, ts[p.path()]) }

// places are those that have a file: the cluster, the nodes, then the guests.
func (ts texts) places() []place {
	var cluster, nodes, guests []place
	for _, file := range slices.Sorted(maps.Keys(ts)) {
		node, guest := place{fw.Node, path.Base(path.Dir(file))}, place{fw.Guest, strings.TrimSuffix(path.Base(file), ".fw")}
		_, err := strconv.Atoi(guest.name)
		switch {
		case file == clusterPlace.path():
			cluster = append(cluster, clusterPlace)
		case file == node.path():
			nodes = append(nodes, node)
		case file == guest.path() && err == nil:
			guests = append(guests, guest)
		}
	}
	return slices.Concat(cluster, nodes, guests)
}

const (
	allFiles       = "/etc/pve/firewall/*.fw /etc/pve/nodes/*/host.fw"
	cephFile       = "/etc/pve/ceph.conf"
	datacenterFile = "/etc/pve/datacenter.cfg"
	guestList      = "/etc/pve/.vmlist"
)

// filesProbe reads a place's file exactly, and the lines of all files that match some patterns in one process.
func filesProbe(p place, patterns string) transport.Command {
	script := `set --; for f in ` + patterns + `; do if [ -e "$f" ]; then set -- "$@" "$f"; fi; done; grep -a -H "" /dev/null "$@"; [ $? -lt 2 ]`
	return transport.Command{Script: frame.Script(
		frame.Read{Name: "own", Seconds: 15, Command: "cat " + shellescape.Quote(p.path()), Pmxcfs: true},
		frame.Read{Name: "others", Seconds: 15, Command: "sh -c " + shellescape.Quote(script), Pmxcfs: true},
	)}
}

// patterns are the files on which a task of the place depends.
func (p place) patterns() string {
	if p.scope == fw.Guest {
		return fmt.Sprintf("%s /etc/pve/nodes/*/qemu-server/%s.conf /etc/pve/nodes/*/lxc/%[2]s.conf", clusterPlace.path(), p.name)
	}
	return allFiles + " " + cephFile + " " + datacenterFile
}

func readFiles(ctx context.Context, node string, conn transport.Conn, p place, patterns string) (texts, error) {
	answers, err := frame.Ask(ctx, conn, filesProbe(p, patterns))
	if err != nil {
		return nil, fmt.Errorf("%s: read the firewall's files: %w", node, err)
	}
	own, why := answers.Get("own").Found()
	if others := answers.Get("others"); why != "" || others.RC != 0 {
		return nil, fmt.Errorf("%s: the firewall's files cannot be read (look: ls -l /etc/pve/firewall): %s", node, strings.TrimSpace(why+" "+complaint(others)))
	}
	lines := map[string][]string{}
	for line := range strings.Lines(string(answers.Get("others").Text)) {
		file, text, _ := strings.Cut(line, ":")
		lines[file] = append(lines[file], text)
	}
	all := texts{}
	for file := range lines {
		all[file] = strings.Join(lines[file], "")
	}
	if delete(all, p.path()); answers.Get("own").RC == 0 {
		all[p.path()] = string(own)
	}
	return all, nil
}

// complaint says why a read has failed, without the content that it has printed.
func complaint(a frame.Answer) string {
	if a.RC == 0 {
		return ""
	}
	for line := range strings.Lines(string(a.Text)) {
		if strings.HasPrefix(line, "grep: ") {
			return line
		}
	}
	return fmt.Sprint("exit ", a.RC)
}

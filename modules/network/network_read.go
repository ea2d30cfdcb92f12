package network

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

const hostsPath = "/etc/hosts"

// sourcedRead prints each file that the main one sources, after a line with its name.
const sourcedRead = `sh -c 'cd /etc/network || exit
for f in $(sed -n -e "s/^[[:space:]]*source[[:space:]]//p" -e "s/^[[:space:]]*source-directory[[:space:]]*\([^[:space:]]*\).*/\1\/*/p" interfaces); do
	if [ -f "$f" ]; then echo; echo "` + sourcedMark + `$f"; cat "$f" || exit; fi
done'`

const sourcedMark = "@@sourced "

var linksCommand = transport.Command{Script: interfaces.LinksScript, Timeout: 10 * time.Second}

func networkProbe() transport.Command {
	return frame.Command(45*time.Second,
		frame.Read{Name: interfaces.Path, Seconds: 10, Command: "cat " + interfaces.Path},
		frame.Read{Name: "pending", Seconds: 10, Command: "test -e " + interfaces.Path + ".new"},
		frame.Read{Name: "interfaces.d", Seconds: 10, Command: sourcedRead},
		frame.Read{Name: "links", Seconds: 10, Command: "sh -c '" + interfaces.LinksScript + "'"},
		frame.Read{Name: hostsPath, Seconds: 10, Command: "cat " + hostsPath},
		frame.Read{Name: "ifreload", Seconds: 10, Command: "sh -c 'command -v ifreload'"},
		pve.CephFile.Read("ceph"),
	)
}

// nodeNetwork is what a node says of its network.
type nodeNetwork struct {
	file    *interfaces.File
	sourced []sourcedFile
	links   interfaces.Links
	hosts   string
	// pending says that the web interface has staged a file.
	pending, reloads bool
	ceph             frame.Answer
}

type sourcedFile struct {
	path string
	*interfaces.File
}

// with is the configuration that the node would have with another main file.
func (n *nodeNetwork) with(main *interfaces.File) interfaces.Config {
	files := []*interfaces.File{main}
	for _, s := range n.sourced {
		files = append(files, s.File)
	}
	return interfaces.Read(files...)
}

// definedIn names the sourced file that has a stanza of an interface; "" if none does.
func (n *nodeNetwork) definedIn(name string) string {
	for _, s := range n.sourced {
		if _, ok := interfaces.Read(s.File).Get(name); ok {
			return s.path
		}
	}
	return ""
}

func readNetwork(ctx context.Context, conn transport.Conn) (*nodeNetwork, error) {
	answers, err := frame.Ask(ctx, conn, networkProbe())
	if err != nil {
		return nil, err
	}
	for _, name := range []string{interfaces.Path, "interfaces.d", "links", hostsPath} {
		if a := answers.Get(name); a.RC != 0 {
			return nil, fmt.Errorf("cannot read %s: exit %d: %s", name, a.RC, strings.TrimSpace(string(a.Text)))
		}
	}
	n := &nodeNetwork{
		hosts: string(answers.Get(hostsPath).Text), ceph: answers.Get("ceph"),
		pending: answers.Get("pending").RC != 1, reloads: answers.Get("ifreload").RC == 0,
	}
	if n.file, err = interfaces.Parse(string(answers.Get(interfaces.Path).Text)); err != nil {
		return nil, fmt.Errorf("%s: %w", interfaces.Path, err)
	}
	for _, part := range strings.Split(string(answers.Get("interfaces.d").Text), "\n"+sourcedMark)[1:] {
		path, text, _ := strings.Cut(part, "\n")
		file, err := interfaces.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		n.sourced = append(n.sourced, sourcedFile{path, file})
	}
	n.links, err = interfaces.ParseLinks(answers.Get("links").Text)
	return n, err
}

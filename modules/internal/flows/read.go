package flows

import (
	"fmt"
	"net/netip"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	fw "github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/sshd"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// The files that the flows and their verdicts depend on.
const (
	ClusterFile = "/etc/pve/firewall/cluster.fw"
	SDNFiles    = runningSDN + " /etc/pve/sdn/zones.cfg /etc/pve/sdn/vnets.cfg /etc/pve/sdn/controllers.cfg /etc/pve/sdn/fabrics.cfg"
	Settings    = cephFile + " " + datacenterFile + " " + storageFile + " " + fstab + " " + SDNFiles

	runningSDN     = "/etc/pve/sdn/.running-config"
	cephFile       = string(pve.CephFile)
	datacenterFile = string(pve.DatacenterFile)
	storageFile    = string(pve.StorageFile)
	fstab          = "/etc/fstab"
)

// NodeFile is the path of a node's firewall.
func NodeFile(node string) string { return "/etc/pve/nodes/" + node + "/host.fw" }

// Files are contents by their paths.
type Files map[string]string

// FilesRead reads the lines of all files that match some patterns in one process, for FilesOf.
func FilesRead(patterns string) frame.Read {
	return frame.Read{Name: "files", Seconds: 15, Command: frame.Grep(`""`, patterns), Pmxcfs: true}
}

// FilesOf takes the answer to FilesRead apart. An error has none of the content.
func FilesOf(answers frame.Answers) (Files, error) {
	a, lines := answers.Get("files"), map[string][]string{}
	for line := range strings.Lines(string(a.Text)) {
		file, text, _ := strings.Cut(line, ":")
		lines[file] = append(lines[file], text)
	}
	if a.RC != 0 {
		return nil, fmt.Errorf("exit %d%s", a.RC, strings.TrimRight(strings.Join(lines["grep"], ""), "\n"))
	}
	files := Files{}
	for file := range lines {
		files[file] = strings.Join(lines[file], "")
	}
	return files, nil
}

// LoginRead reads the addresses of pxrun's connection, for LoginOf.
func LoginRead() frame.Read {
	return frame.Read{Name: "login", Seconds: 10, Command: "sh -c " + shellescape.Quote(sshd.ShowConnection)}
}

// LoginOf has unknown addresses if the answer has none.
func LoginOf(answers frame.Answers) *fw.Login {
	words := strings.Fields(string(answers.Get("login").Text))
	if len(words) != 4 {
		return &fw.Login{}
	}
	return &fw.Login{From: address(words[0]), To: netip.AddrPortFrom(address(words[2]), port(words[3]))}
}

func probe() transport.Command {
	return frame.Command(0, LoginRead(), FilesRead(ClusterFile+" "+NodeFile("*")+" "+Settings))
}

// Probes are the reads that a Gate makes on some hosts; without hosts, on the cluster's first node.
func Probes(t module.Target, hosts ...string) []module.Probe {
	if t.Cluster() == nil {
		return nil
	}
	if len(hosts) == 0 {
		hosts = t.Cluster().Nodes[:min(1, len(t.Cluster().Nodes))]
	}
	return members.ProbesOn(hosts, probe())
}

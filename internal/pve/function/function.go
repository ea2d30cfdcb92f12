// Package function tries the functions of a node as a user would: its API, web interface and tools (ADR 128).
package function

import (
	"cmp"
	_ "embed"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// Check is the check in the name of a function's problem.
const Check = "function"

// The functions that callers single out. The names of all functions are stored in baselines.
const (
	API        = "api"
	Web        = "web"
	Statistics = "statistics"
)

// Function is something that a node does for its users.
type Function struct {
	Name, Title, Look string
	// Units are the services that it needs.
	Units []string

	runner    *runner
	arguments string
}

// runner is a program that tries several functions in one process.
type runner struct {
	read    string
	seconds int
	argv    []string
}

var (
	//go:embed requests.pl
	requestsScript string
	//go:embed tools.pl
	toolsScript string

	requests = &runner{"f_requests", 20, []string{"perl", "-e", requestsScript}}
	tools    = &runner{"f_tools", 25, []string{"perl", "-e", toolsScript}}
	nftables = &runner{"f_nftables", 10, []string{"sh", "-c", nftablesScript, "sh"}}
	scripts  = &runner{"f_scripts", 10, []string{"sh", "-c", alteredScripts, "sh"}}
	reports  = &runner{"f_reports", 10, []string{"sh", "-c", reportsScript, "sh"}}
)

const nftablesProgram = "/usr/libexec/proxmox/proxmox-firewall"

// nftablesScript looks for the help text of "compile" first: a version without subcommands would run as the daemon.
const nftablesScript = `p=` + nftablesProgram + `
if grep -qs "^nftables: *1" /etc/pve/local/host.fw && grep -qs "Compile and print" "$p"; then
	why=$("$p" compile 2>&1 >/dev/null) || { echo "nftables failed $why"; exit; }
fi
echo "nftables works"`

var functions = []Function{
	{
		Name: API, Title: "the API", Look: "journalctl -n 30 -u pveproxy -u pvedaemon", Units: []string{"pveproxy", "pvedaemon"},
		// pveproxy passes the second request to pvedaemon.
		runner: requests, arguments: "/api2/json/version /api2/json/nodes/localhost/hosts /api2/json/nodes/localhost/status",
	},
	{
		Name: Web, Title: "the web interface", Look: "journalctl -n 30 -u pveproxy", Units: []string{"pveproxy"},
		runner: requests, arguments: "/ /proxmoxlib.js /pve2/js/pvemanagerlib.js /pve2/ext6/ext-all.js",
	},
	{
		Name: "listen", Title: "access to the API from the network", Look: "cat /etc/default/pveproxy; ss -ltn | grep :8006",
		runner: requests, arguments: "address",
	},
	{Name: "scripts", Title: "the web interface", Look: "grep -r Invoke /etc/apt/apt.conf.d", runner: scripts},
	{Name: Statistics, Title: "the collection of statistics", Look: "journalctl -n 30 -u pvestatd", Units: []string{"pvestatd"}, runner: reports},
	tool("qm", "the VM tool", "qm list"),
	tool("pct", "the container tool", "pct list"),
	tool("ha", "the HA tool", "ha-manager status"),
	tool("firewall", "the firewall's compiler", "pve-firewall compile"),
	{Name: "nftables", Title: "the nftables firewall's compiler", Look: nftablesProgram + " compile", runner: nftables},
}

func tool(name, title, command string) Function {
	return Function{Name: name, Title: title, Look: command, runner: tools, arguments: command}
}

// All are the names of the functions that every node has. The storages are read with Statistics.
func All() []string { return lists.Map(functions, func(f Function) string { return f.Name }) }

// Named describes a function.
func Named(name string) Function {
	if id, isStorage := StorageID(name); isStorage {
		return Function{Name: name, Title: "storage " + id, Look: "timeout 30 pvesm status", Units: []string{"pvestatd"}, runner: reports}
	}
	return lists.First(functions, func(f Function) bool { return f.Name == name })
}

// Reads try the named functions. Put them last in a script: after one that hangs, /etc/pve is not read any more.
func Reads(names ...string) (reads []frame.Read) {
	for _, r := range []*runner{reports, scripts, requests, nftables, tools} {
		argv := slices.Clone(r.argv)
		for _, f := range lists.Map(names, Named) {
			if f.runner == r {
				argv = append(argv, f.Name+" "+f.arguments)
			}
		}
		if len(argv) > len(r.argv) {
			reads = append(reads, frame.Read{Name: r.read, Seconds: r.seconds, Pmxcfs: true, Command: shellescape.QuoteCommand(argv)})
		}
	}
	return reads
}

// Result is the outcome of trying a function.
type Result struct {
	// Failure is empty if the function works.
	Failure string
	// Unclear says that the site's settings may be the cause. Such a failure counts only if the function worked before.
	Unclear bool
	// Permanent says that waiting for a daemon cannot end the failure.
	Permanent bool
}

// ResultOf finds a function in the answers to Reads. Reports has the results of statistics and storages.
func ResultOf(name string, answers frame.Answers) Result {
	r := Named(name).runner
	if r == nil { // it is in the baseline of a newer pxrun
		return Result{}
	}
	a := answers.Get(r.read)
	if r == scripts && a.RC == 0 {
		return checkSyntax(string(a.Text))
	}
	for line := range strings.Lines(string(a.Text)) {
		if rest, own := strings.CutPrefix(strings.TrimSpace(line), name+" "); own {
			switch outcome, why, _ := strings.Cut(rest, " "); outcome {
			case "works":
				return Result{}
			case "failed", "unclear":
				return Result{Failure: cmp.Or(why, "failed without an error message"), Unclear: outcome == "unclear"}
			}
		}
	}
	why, _, _ := strings.Cut(strings.TrimSpace(string(a.Text)), "\n")
	if a.Hung() {
		why = "no response within the time limit"
	}
	return Result{Failure: cmp.Or(why, "no response"), Unclear: true}
}

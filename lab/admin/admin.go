// Package admin simulates pveum and pvenode, and their paths of the API: users, groups, pools and permissions, and a
// node's tasks and certificates. Permissions are stored, not enforced. It also has tar and sqlite3, as far as backups need them.
package admin

import (
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/pvetool"
)

type options = map[string]pvetool.Option

var (
	flag   = pvetool.Option{Kind: pvetool.Bool}
	number = pvetool.Option{Kind: pvetool.Int, Check: pvetool.AtLeast(0)}
)

// Install puts the programs on a node. onNode adds a path below /nodes/{node}.
func Install(node *cluster.Node, onNode func(pvetool.Route)) {
	node.Machine().Register("/usr/sbin/pveum", node.API().Tool(addAccessPaths(node)))
	node.AddCollection(metricServers(node))
	addMappings(node)
	addNodeOptionPaths(node, onNode)
	node.AddCollection(realms(node))
	node.Machine().Register("tar", runTar)
	node.Machine().Register("sqlite3", runSqlite)

	onNode(pvetool.Route{Verb: "get", Path: "/certificates/info", Do: listCertificates})
	onNode(pvetool.Route{Verb: "get", Path: "/tasks", Do: listTasks, Options: options{
		"source": {}, "typefilter": {}, "vmid": number, "errors": flag, "limit": number, "since": number,
	}})
	onNode(pvetool.Route{Verb: "get", Path: "/tasks/{upid}/status", Do: taskStatus})
	onNode(pvetool.Route{Verb: "get", Path: "/tasks/{upid}/log", Do: taskLog, Options: options{"start": number, "limit": number}})
	node.Machine().Register("/usr/bin/pvenode", withWake(node, node.API().Tool(map[string]pvetool.Subcommand{
		"cert info": {Verb: "get", Path: "/nodes/localhost/certificates/info", Columns: strings.Fields("filename fingerprint subject issuer notbefore notafter san")},
		"task list": {Verb: "get", Path: "/nodes/localhost/tasks", Columns: strings.Fields("upid type id user starttime endtime status")},
	})))
}

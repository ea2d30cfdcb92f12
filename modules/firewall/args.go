package firewall

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/config"
	fw "github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

type args struct {
	Node         inventory.NodeRef        `hcl:"node,optional" doc:"Node to configure instead of the cluster." example:"cluster.lab.pve1"`
	Guest        int                      `hcl:"guest,optional" min:"100" max:"999999999" doc:"Guest ID to configure instead of the cluster."`
	Enabled      bool                     `hcl:"enabled,optional" default:"true" doc:"Whether this firewall is enabled."`
	AllowCluster bool                     `hcl:"allow_cluster,optional" doc:"Allow required traffic between nodes (cluster only)."`
	PolicyIn     string                   `hcl:"policy_in,optional" oneof:"accept drop reject" doc:"The action for incoming packets that no rule matches (default: drop). Not valid with \"node\"."`
	PolicyOut    string                   `hcl:"policy_out,optional" oneof:"accept drop reject" doc:"The action for outgoing packets that no rule matches (default: accept). Not valid with \"node\"."`
	Options      map[string]config.Scalar `hcl:"options,optional" doc:"Other Proxmox VE options." example:"{ log_level_in = \"info\" }"`
	AllowClosed  []string                 `hcl:"allow_closed,optional" doc:"Required flows that may be blocked." example:"[\"controller_web\"]"`
	AllowFencing bool                     `hcl:"allow_fencing,optional" doc:"Allow blocking corosync, although HA may reset nodes."`
	KeepComments bool                     `hcl:"keep_comments,optional" json:",omitzero" doc:"Keep the existing comment of each item that has none in the task."`
	Aliases      []aliasBlock             `hcl:"alias,block" doc:"A named address or network. Not valid with \"node\"."`
	Sets         []setBlock               `hcl:"ip_set,block" doc:"An IP set, used as +NAME. Not valid with \"node\"."`
	Groups       []groupBlock             `hcl:"group,block" doc:"A security group (cluster only)."`
	Rules        []ruleBlock              `hcl:"rule,block" doc:"A firewall rule. The first matching rule applies."`
}

// Traits implements traits.Declarer.
func (*args) Traits() traits.Traits {
	return traits.Traits{
		Topic:         traits.Network,
		Rank:          2,
		Effects:       forecast.Filters,
		Makes:         traits.Ref{In: `.*\.name`},
		Part:          traits.BeforeRestore,
		GuestArgument: "guest",
		Import:        traits.Import{Runbook: "security", Files: []string{"firewall/*", "nodes/*/host.fw"}},
		NotInSnapshot: true,
	}
}

// Protects tells a recovery whom the task protects: one guest, or with 0 all that have a firewall.
func (a *args) Protects() (guest int, protects bool) { return a.Guest, a.Enabled && a.Node == "" }

type aliasBlock struct {
	Name    string `hcl:"name,label" doc:"The name of the alias."`
	CIDR    string `hcl:"cidr" doc:"The address or network." example:"\"198.51.100.0/24\""`
	Comment string `hcl:"comment,optional" doc:"A comment."`
}

type setBlock struct {
	Name    string   `hcl:"name,label" doc:"The name of the set."`
	Entries []string `hcl:"entries,optional" doc:"Addresses, networks and aliases; ! excludes, # starts a comment." example:"[\"office\", \"!198.51.100.7 # printer\"]"`
	Comment string   `hcl:"comment,optional" doc:"A comment."`
}

type groupBlock struct {
	Name    string      `hcl:"name,label" doc:"The name of the group."`
	Comment string      `hcl:"comment,optional" doc:"A comment."`
	Rules   []ruleBlock `hcl:"rule,block" doc:"A rule of the group."`
}

type ruleBlock struct {
	Action      string          `hcl:"action,optional" oneof:"accept drop reject" doc:"What happens to matching packets. Required unless \"group\" is set."`
	Group       string          `hcl:"group,optional" doc:"Security group to insert."`
	Direction   string          `hcl:"direction,optional" pve:"type" oneof:"in out forward" doc:"Packet direction (default: in). \"forward\" needs nftables."`
	Macro       string          `hcl:"macro,optional" doc:"Proxmox VE macro for protocol and ports." example:"\"SSH\""`
	Protocol    string          `hcl:"protocol,optional" pve:"proto" doc:"The protocol." example:"\"tcp\""`
	Ports       []config.Scalar `hcl:"ports,optional" pve:"dport" doc:"The destination ports and ranges." example:"[443, \"8000:8010\"]"`
	SourcePorts []config.Scalar `hcl:"source_ports,optional" pve:"sport" doc:"The source ports and ranges."`
	ICMPType    string          `hcl:"icmp_type,optional" doc:"The ICMP type." example:"\"echo-request\""`
	Source      string          `hcl:"source,optional" doc:"An alias, +IPSET, FIRST-LAST, or comma-separated addresses and networks." example:"\"+management\""`
	Dest        string          `hcl:"dest,optional" doc:"Destination, written like \"source\"."`
	Interface   string          `hcl:"interface,optional" pve:"iface" doc:"The node's interface, or the guest's NIC." example:"\"vmbr0\""`
	Log         string          `hcl:"log,optional" oneof:"emerg alert crit err warning notice info debug nolog" doc:"Log level for matching packets."`
	Comment     string          `hcl:"comment,optional" doc:"A comment."`
	Enabled     bool            `hcl:"enabled,optional" default:"true" doc:"Whether the rule is in effect."`
}

// Validate checks what a rule of the file cannot express.
func (r *ruleBlock) Validate() error {
	for i, ports := range [][]config.Scalar{r.Ports, r.SourcePorts} {
		if ports != nil && join(ports) == "" {
			return schema.At([]string{"ports", "source_ports"}[i], errors.New("an empty list would match all ports: add a port, or omit the argument"))
		}
	}
	if r.Group != "" && r.Action+r.Direction != "" {
		return schema.At("group", errors.New("a rule with a group takes only the arguments \"interface\", \"comment\" and \"enabled\""))
	}
	return nil
}

// Validate checks all that needs no other scope's file.
func (a *args) Validate() error {
	var errs []error
	wrong := func(is bool, at, text string) {
		if is {
			errs = append(errs, schema.At(at, errors.New(text)))
		}
	}
	scope := a.place().scope
	wrong(a.Node != "" && a.Guest != 0, "guest", "set either \"node\" or \"guest\", not both")
	wrong(scope != fw.Cluster && a.AllowCluster, "allow_cluster", "allow_cluster is only valid in the cluster's firewall task")
	wrong(scope != fw.Cluster && len(a.Groups) > 0, "group[0].name", "groups must be defined in the cluster's firewall task")
	wrong(scope == fw.Node && len(a.Aliases)+len(a.Sets) > 0, "node", "a node has no aliases or IP sets: define them in the cluster's firewall task")
	wrong(scope == fw.Node && a.PolicyIn+a.PolicyOut != "", "node", "a node has no policy: set policy_in and policy_out in the cluster's firewall task")
	wrong(scope == fw.Guest && len(a.AllowClosed) > 0, "allow_closed", "pxrun does not check which traffic a guest's firewall blocks: remove allow_closed")
	for _, name := range []string{"enable", "policy_in", "policy_out"} {
		_, set := a.Options[name]
		wrong(set, "options", name+" cannot be set in \"options\": use the arguments \"enabled\", policy_in and policy_out")
	}
	for _, name := range a.AllowClosed {
		known := slices.Contains(fw.FlowNames, name) || strings.HasPrefix(name, fw.StoragePrefix)
		wrong(!known, "allow_closed", fmt.Sprintf("%q is not a known flow: use %s or storage:ID", name, strings.Join(fw.FlowNames, ", ")))
	}
	for i, s := range a.Sets {
		wrong(strings.EqualFold(s.Name, fw.Own), fmt.Sprintf("ip_set[%d].name", i), "this name is reserved for allow_cluster")
	}
	for i, g := range a.Groups {
		wrong(strings.EqualFold(g.Name, fw.Own), fmt.Sprintf("group[%d].name", i), "this name is reserved for allow_cluster")
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	f := a.declared()
	if a.AllowCluster { // rules may use its set
		f.Sets = append(f.Sets, fw.Set{Name: fw.Own})
	}
	for _, fault := range f.Check(nil) {
		errs = append(errs, schema.At(fault.At, fault.Err))
	}
	return errors.Join(errs...)
}

func (a *args) place() place {
	switch {
	case a.Guest != 0:
		return place{fw.Guest, fmt.Sprint(a.Guest)}
	case a.Node != "":
		return place{fw.Node, string(a.Node)}
	}
	return clusterPlace
}

// declared is the file as the task spells it, without what allow_cluster adds.
func (a *args) declared() fw.File {
	f := fw.File{Scope: a.place().scope, Options: map[string]string{"enable": "0"}, Rules: rules(a.Rules)}
	for name, value := range a.Options {
		f.Options[name] = string(value)
	}
	if a.Enabled {
		f.Options["enable"] = "1"
	}
	maps.Copy(f.Options, map[string]string{"policy_in": a.PolicyIn, "policy_out": a.PolicyOut})
	maps.DeleteFunc(f.Options, func(_, value string) bool { return value == "" })
	for _, alias := range a.Aliases {
		f.Aliases = append(f.Aliases, fw.Alias(alias))
	}
	for _, s := range a.Sets {
		set := fw.Set{Name: strings.ToLower(s.Name), Comment: s.Comment, Entries: lists.Map(s.Entries, fw.ParseEntry)}
		f.Sets = append(f.Sets, set)
	}
	for _, g := range a.Groups {
		f.Groups = append(f.Groups, fw.Group{Name: strings.ToLower(g.Name), Comment: g.Comment, Rules: rules(g.Rules)})
	}
	return f
}

func rules(blocks []ruleBlock) (list []fw.Rule) {
	for _, b := range blocks {
		r := fw.Rule{
			Direction: strings.ToUpper(cmp.Or(b.Direction, fw.In)), Action: strings.ToUpper(b.Action), Macro: b.Macro,
			Interface: b.Interface, Source: fw.Fold(b.Source), Dest: fw.Fold(b.Dest), Protocol: strings.ToLower(b.Protocol),
			DPort: join(b.Ports), SPort: join(b.SourcePorts), ICMPType: b.ICMPType,
			Log: b.Log, Comment: b.Comment, Disabled: !b.Enabled,
		}
		if b.Group != "" {
			r.Direction, r.Action = fw.Include, strings.ToLower(b.Group)
		}
		list = append(list, r)
	}
	return list
}

func join(ports []config.Scalar) string {
	return strings.Join(lists.Map(ports, func(p config.Scalar) string { return string(p) }), ",")
}

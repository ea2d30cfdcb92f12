package firewall

import (
	"context"
	"regexp"
	"strconv"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// addOptionPaths adds the options of the cluster. Unlike Proxmox VE, a change leaves the rest of the file as it is.
func addOptionPaths(node *cluster.Node) {
	const path = "/cluster/firewall/options"
	policy := pvetool.Option{Check: pvetool.OneOf("ACCEPT", "REJECT", "DROP")}
	node.API().Handle(pvetool.Route{Verb: "get", Path: path, Do: func(context.Context, pvetool.Request) (any, error) {
		options := pvetool.Object{}
		for name, value := range parse(node.Peek(clusterFile), nil).cluster.options {
			options[name] = value
			if number, err := strconv.Atoi(value); err == nil {
				options[name] = number
			}
		}
		return options, nil
	}})
	node.API().Handle(pvetool.Route{
		Verb: "set", Path: path,
		Options: map[string]pvetool.Option{
			"enable": {Check: pvetool.AtLeast(0)}, "policy_in": policy, "policy_out": policy, "log_ratelimit": {},
			"policy_forward": {Check: pvetool.OneOf("ACCEPT", "DROP")}, "ebtables": {Kind: pvetool.Bool},
		},
		Do: func(_ context.Context, r pvetool.Request) (any, error) {
			text := string(node.Peek(clusterFile))
			for name, value := range r.Options.Values {
				text = "[OPTIONS]\n" + name + ": " + value + "\n" + regexp.MustCompile(`(?m)^`+name+`:.*\n`).ReplaceAllString(text, "")
			}
			_ = r.Proc.View().MkdirAll("/etc/pve/firewall", 0o755) // the write tells of a failure
			return nil, r.Proc.View().WriteFile("/etc/pve/"+clusterFile, []byte(text), 0o640)
		},
	})
}

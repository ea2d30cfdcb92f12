package certificate

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/lab/pvetool"
)

// providers are the common ones of about 150.
var providers = strings.Fields(`acmedns aws azure cf cloudns desec dgon dnsimple duckdns dynu dynv6 gandi_livedns gcloud gd
	he hetzner infomaniak inwx ionos linode_v4 myapi namecheap namesilo netcup nsupdate ovh pdns porkbun scaleway vultr`)

func listProviders(context.Context, pvetool.Request) (any, error) {
	var list []pvetool.Object
	for _, id := range providers {
		list = append(list, pvetool.Object{"id": id, "name": id, "type": "dns", "schema": pvetool.Object{}})
	}
	return list, nil
}

// plugins take data in base64, and show it decoded, a character for each byte. One that is in use can be deleted.
var plugins = pvetool.Collection{
	Path: "/cluster/acme/plugins", Key: "id", File: accountDir + "/plugins.cfg", Delete: true, Digest: true,
	Types: map[string]options{
		"standalone": {"nodes": {}, "disable": flag},
		"dns": {
			"api": {Required: true, Check: pvetool.OneOf(providers...)}, "data": {}, "nodes": {}, "disable": flag,
			"validation-delay": {Kind: pvetool.Int, Check: pvetool.Between(0, 172800)},
		},
	},
	Builtin: []pvetool.Section{{Type: "standalone", ID: "standalone"}},
	Show: func(r pvetool.Request, o pvetool.Object, _ bool) {
		_, o["digest"], _ = pvetool.ReadSections(r.Proc.View(), accountDir+"/plugins.cfg")
		o["plugin"] = o["id"]
		delete(o, "id")
		if data, ok := o["data"].(string); ok {
			decoded, _ := base64.StdEncoding.DecodeString(data) // Perl, too, makes of it what it can
			var text []rune
			for _, b := range decoded {
				text = append(text, rune(b))
			}
			o["data"] = string(text)
		}
	},
	Refuse: func(verb, id string) error {
		switch verb {
		case "create":
			return fmt.Errorf("ACME plugin ID '%s' already exists", id)
		case "set":
			return fmt.Errorf("ACME plugin ID '%s' does not exist", id)
		case "get":
			return fmt.Errorf("ACME plugin '%s' not defined", id)
		}
		return nil
	},
}

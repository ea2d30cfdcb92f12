package certificate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

func property(text, key, bare string) string {
	for part := range strings.SplitSeq(text, ",") {
		if name, value, named := strings.Cut(part, "="); named && name == key {
			return value
		} else if !named && key == bare {
			return part
		}
	}
	return ""
}

// domainsOf returns the plugin of each domain in a node's config. It is nil for HTTP validation.
func domainsOf(v *vfs.View, config map[string]string) (map[string]*pvetool.Section, error) {
	known, _, err := pvetool.ReadSections(v, plugins.File)
	entries := strings.FieldsFunc(property(config["acme"], "domains", ""), func(r rune) bool { return r == ';' })
	for key, value := range config {
		if strings.HasPrefix(key, "acmedomain") {
			entries = append(entries, value)
		}
	}
	domains := map[string]*pvetool.Section{}
	for _, entry := range entries {
		name, id := strings.ToLower(property(entry, "domain", "domain")), cmp.Or(property(entry, "plugin", ""), "standalone")
		if _, twice := domains[name]; twice {
			return nil, fmt.Errorf("duplicate domain '%s' in ACME config properties", name)
		}
		if domains[name] = nil; id == "standalone" {
			continue
		}
		i := slices.IndexFunc(known, func(s pvetool.Section) bool { return s.ID == id })
		if i < 0 {
			return nil, fmt.Errorf("plugin '%s' for domain '%s' not found!", id, name) // Proxmox's words
		}
		domains[name] = &known[i]
	}
	return domains, err
}

func (n node) order(ctx context.Context, r pvetool.Request) (any, error) {
	v := r.Proc.View()
	if !r.Options.Is("force") && read(v, n.file("pveproxy-ssl.pem")) != nil {
		return nil, pvetool.Invalid("force", "Custom certificate exists but 'force' is not set.")
	}
	config := n.readConfig(v)
	domains, err := domainsOf(v, config)
	if err != nil || len(domains) == 0 {
		return nil, cmp.Or(err, errors.New("ACME domain list in node configuration is missing!"))
	}
	return n.task(ctx, r, "acmenewcert", func(ctx context.Context, out io.Writer) error {
		name := cmp.Or(property(config["acme"], "account", ""), "default")
		a, err := readAccount(v, name)
		if err != nil {
			return fmt.Errorf("ACME account config file '%s' does not exist.", name)
		}
		ca, err := authorityAt(a.Directory)
		if err != nil {
			return err
		}
		fmt.Fprintln(out, "Placing ACME order")
		names := slices.Sorted(maps.Keys(domains))
		for _, name := range names {
			fmt.Fprintf(out, "The validation for %s is pending!\n", name)
			if err := n.validate(ctx, name, domains[name]); err != nil {
				return err
			}
		}
		chain, key, err := ca.issue(names, n.Machine().Now())
		if err != nil {
			return err
		}
		fmt.Fprintln(out, "Setting pveproxy certificate and key")
		if err := n.store(v, chain, key, r.Options.Is("force")); err != nil {
			return err
		}
		fmt.Fprintln(out, "Restarting pveproxy")
		return n.restart(ctx, r)
	})
}

// validate fails for a name under .invalid, for a DNS plugin without data, and for HTTP while port 80 is taken.
func (n node) validate(ctx context.Context, name string, plugin *pvetool.Section) error {
	seconds := 0
	if plugin != nil {
		seconds, _ = strconv.Atoi(cmp.Or(plugin.Values["validation-delay"], "30")) // checked when it was set
	} else if n.Machine().Listening(80) {
		return errors.New("Failed to initialize HTTP daemon") // Proxmox's words
	}
	if err := n.Machine().Sleep(ctx, time.Duration(seconds+5)*time.Second); err != nil {
		return err
	}
	if strings.HasSuffix(name, ".invalid") || plugin != nil && plugin.Values["data"] == "" {
		return fmt.Errorf("validating challenge for '%s' failed - status: invalid", name)
	}
	return nil
}

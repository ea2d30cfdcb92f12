package cluster

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/flows"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
	"github.com/pxrun/pxrun/modules/internal/precheck"
)

//go:embed datacenter.md
var datacenterDoc string

type parts = map[string]config.Scalar

type datacenterArgs struct {
	HA             parts       `hcl:"ha,optional" pve:"ha,props" doc:"Set shutdown_policy to conditional, freeze, failover or migrate." example:"{ shutdown_policy = \"migrate\" }"`
	Migration      parts       `hcl:"migration,optional" pve:"migration,props=type" doc:"How guests migrate. Keys: type (secure or insecure), network." example:"{ type = \"secure\", network = \"10.9.0.0/24\" }"`
	Replication    parts       `hcl:"replication,optional" pve:"replication,props=type" doc:"How replication data is sent, with the same keys as \"migration\"."`
	CRS            parts       `hcl:"crs,optional" pve:"crs,props" doc:"HA scheduling. Keys include ha (basic, static or dynamic) and ha-rebalance-on-start." example:"{ ha = \"static\" }"`
	Fencing        string      `hcl:"fencing,optional" oneof:"watchdog hardware both" doc:"How HA fences nodes."`
	MaxWorkers     int         `hcl:"max_workers,optional" min:"1" doc:"Concurrent starts, stops or migrations per node."`
	BWLimit        parts       `hcl:"bwlimit,optional" pve:"bwlimit,props" doc:"Limits in KiB/s. Keys: clone, default, migration, move, restore." example:"{ migration = 500000 }"`
	NextID         parts       `hcl:"next_id,optional" pve:"next-id,props" doc:"The range of new guest IDs. Keys: lower, upper, enforce, unique."`
	MACPrefix      string      `hcl:"mac_prefix,optional" doc:"The prefix of guests' MAC addresses." example:"\"BC:24:11\""`
	Keyboard       string      `hcl:"keyboard,optional" doc:"The keyboard layout of consoles." example:"\"en-us\""`
	Language       string      `hcl:"language,optional" doc:"The language of the web interface."`
	Console        string      `hcl:"console,optional" oneof:"vv html5 xtermjs" doc:"The console viewer."`
	HTTPProxy      secret.Text `hcl:"http_proxy,optional" doc:"The proxy for downloads, stored in clear text."`
	EmailFrom      string      `hcl:"email_from,optional" doc:"The sender address of emails."`
	Notify         parts       `hcl:"notify,optional" doc:"When to notify. Keys: package-updates, fencing, replication. With the prefix \"target-\", a key sets the target."`
	TagStyle       parts       `hcl:"tag_style,optional" doc:"How tags are shown. Keys: shape, color-map, ordering, case-sensitive."`
	UserTagAccess  parts       `hcl:"user_tag_access,optional" doc:"Which tags users may set. Keys: user-allow, user-allow-list."`
	RegisteredTags []string    `hcl:"registered_tags,optional" pve:"registered-tags" doc:"Tags that only administrators may set."`
	WebAuthn       parts       `hcl:"webauthn,optional" doc:"The WebAuthn settings. Keys: rp, origin, id, allow-subdomains."`
	U2F            parts       `hcl:"u2f,optional" doc:"The U2F settings. Keys: appid, origin."`
	Location       parts       `hcl:"location,optional" doc:"The cluster's location. Keys: latitude, longitude, name."`
	Description    string      `hcl:"description,optional" doc:"The notes of the datacenter."`
	ConsentText    string      `hcl:"consent_text,optional" doc:"Markdown that users must accept before logging in."`
	Remove         []string    `hcl:"remove,optional" doc:"Options to remove, by Proxmox VE's name or as OPTION.KEY." example:"[\"http_proxy\", \"migration.network\"]"`
	flows.Override
}

// Traits implements traits.Declarer.
func (*datacenterArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:  traits.Cluster,
		Rank:   6,
		Part:   traits.BeforeRestore,
		Import: traits.Import{Runbook: "site"},
	}
}

// partsByName are the options that have parts, by Proxmox's names.
func (a *datacenterArgs) partsByName() map[string]map[string]string {
	out := map[string]map[string]string{}
	for name, given := range map[string]parts{
		"ha": a.HA, "migration": a.Migration, "replication": a.Replication, "crs": a.CRS, "bwlimit": a.BWLimit, "next-id": a.NextID, "notify": a.Notify,
		"tag-style": a.TagStyle, "user-tag-access": a.UserTagAccess, "webauthn": a.WebAuthn, "u2f": a.U2F, "location": a.Location,
	} {
		for part, value := range given {
			if out[name] == nil {
				out[name] = map[string]string{}
			}
			out[name][part] = string(value)
		}
	}
	return out
}

// plain are the other options, by Proxmox's names.
func (a *datacenterArgs) plain() map[string]string {
	out := map[string]string{
		"fencing": a.Fencing, "mac_prefix": a.MACPrefix, "keyboard": a.Keyboard, "language": a.Language, "console": a.Console, "http_proxy": a.HTTPProxy.Reveal(),
		"email_from": a.EmailFrom, "registered-tags": strings.Join(a.RegisteredTags, ";"), "description": a.Description, "consent-text": pve.EncodeConsent(a.ConsentText),
	}
	if a.MaxWorkers > 0 {
		out["max_workers"] = strconv.Itoa(a.MaxWorkers)
	}
	maps.DeleteFunc(out, func(_, value string) bool { return value == "" })
	return out
}

// Validate checks what needs no cluster: the parts of options, and the names in remove.
func (a *datacenterArgs) Validate() error {
	wanted, plain := a.partsByName(), a.plain()
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		option, _ := pve.FindDatacenterOption(name)
		for _, part := range slices.Sorted(maps.Keys(wanted[name])) {
			if err := option.CheckPart(part, wanted[name][part]); err != nil {
				errs = append(errs, schema.At(strings.ReplaceAll(name, "-", "_"), err))
			}
		}
	}
	for name, value := range plain {
		if name != "description" && strings.ContainsAny(value, "\n\r") {
			errs = append(errs, schema.At(strings.ReplaceAll(name, "-", "_"), errors.New("the value must be a single line")))
		}
	}
	for _, name := range a.Remove {
		option, part, ofPart := strings.Cut(name, ".")
		known, ok := pve.FindDatacenterOption(option)
		_, hasPart := known.Parts[part]
		_, isPlain := plain[option]
		_, isWanted := wanted[option][part]
		switch {
		case !ok:
			errs = append(errs, schema.At("remove", fmt.Errorf("there is no option %q; valid options: %s", option, strings.Join(pve.DatacenterOptions(), ", "))))
		case ofPart && !hasPart:
			errs = append(errs, schema.At("remove", known.CheckPart(part, "")))
		case !ofPart && (isPlain || wanted[option] != nil), ofPart && isWanted:
			errs = append(errs, schema.At("remove", fmt.Errorf("%s is both set and listed for removal", name)))
		}
	}
	return errors.Join(errs...)
}

type datacenterOut struct {
	Options map[string]string `hcl:"options" doc:"All options, as in datacenter.cfg."`
}

func datacenter() module.Module {
	return module.Define(module.Spec{
		Name: "datacenter", Summary: "Set options of datacenter.cfg", Doc: datacenterDoc, Scope: module.PerCluster,
	}, module.Funcs[datacenterArgs, datacenterOut]{
		Probes: func(t module.Target, _ datacenterArgs) []module.Probe {
			list := members.Probes(t)
			if len(list) > 0 {
				list = append(list, module.Probe{Host: list[0].Host, Command: pve.ProbeDatacenter()})
			}
			return append(list, flows.Probes(t)...)
		},
		Plan: planDatacenter,
		Read: func(ctx context.Context, t module.Target, _ datacenterArgs) (datacenterOut, error) {
			v, err := members.Look(ctx, t, datacenterGate)
			if err != nil {
				return datacenterOut{}, err
			}
			have, err := members.Read(ctx, t, v.Actors[0], pve.ReadDatacenter)
			return datacenterOut{Options: have}, err
		},
	})
}

const datacenterGate = "set datacenter options"

func planDatacenter(ctx context.Context, t module.Target, a datacenterArgs) ([]module.Change, error) {
	a.claim(t)
	v, err := members.Look(ctx, t, datacenterGate)
	if err != nil {
		return nil, err
	}
	host := v.Actors[0]
	have, err := members.Read(ctx, t, host, pve.ReadDatacenter)
	if err != nil {
		return nil, module.Refusals{{Host: host, Gate: datacenterGate, Saw: err.Error(),
			Want: "a node on which /etc/pve is readable", Look: "timeout 5 cat /etc/pve/datacenter.cfg"}}
	}
	if err := a.leaveIDsToRecovery(ctx, t, have); err != nil {
		return nil, err
	}
	gate := flows.Gate{Name: datacenterGate, Host: host, Allowed: a.AllowClosed}.Read(ctx, t)
	diffs := pve.MergeDatacenter(have, a.plain(), a.partsByName(), a.Remove)
	if refusals := unsupported(v, diffs); len(refusals) > 0 {
		return nil, refusals
	}
	if len(diffs) == 0 {
		return nil, nil
	}
	precheck.Ask(t, precheck.Write{Host: host, Gate: datacenterGate, Calls: []api.Call{optionsCall(diffs)}})
	before, after, names := map[string]any{}, map[string]any{}, []string(nil)
	for _, d := range diffs {
		names = append(names, d.Option)
		if d.Have != "" {
			before[d.Option] = displayOption(d.Option, d.Have)
		}
		if d.Want != "" {
			after[d.Option] = displayOption(d.Option, d.Want)
		}
	}
	c := module.Change{
		ID: "datacenter/options", Host: host, Action: module.Update, Summary: "set datacenter options " + strings.Join(names, ", "), Before: before, After: after,
		Intent:    diffs,
		Predicted: v.Coming, Apply: func(ctx context.Context, t module.Target) error { return setDatacenter(ctx, t, host, a) },
	}
	if err := gate.Check(ctx, t, v.States, 0, c); err != nil {
		return nil, err
	}
	if i := slices.Index(names, "crs"); i >= 0 {
		err = moves.NoteRebalancing(ctx, t, diffs[i].Have, diffs[i].Want, &c)
	}
	return []module.Change{c}, err
}

// leaveIDsToRecovery takes the start of next-id's enforce out of the task during a recovery. Guests that are older than the
// option may have IDs outside its range, and with unique a failed restore could not be repeated.
func (a *datacenterArgs) leaveIDsToRecovery(ctx context.Context, t module.Target, have pve.Datacenter) error {
	if !config.Bool(string(a.NextID["enforce"])) || config.Bool(config.ParseProperties(have["next-id"], "")["enforce"]) {
		return nil
	}
	yes, err := held.WhileGuestsReturn(ctx, t, "enforce of the datacenter's next_id")
	if yes {
		a.NextID = maps.Clone(a.NextID)
		delete(a.NextID, "enforce")
	}
	return err
}

// displayOption is a stored value as the plan shows it.
func displayOption(name, value string) string {
	if name == "http_proxy" {
		return secret.MaskURL(value)
	}
	if name != "consent-text" {
		return value
	}
	text, encoded := pve.DecodeConsent(value)
	if !encoded {
		text += " (not stored as base64)"
	}
	return text
}

// unsupported refuses values that Proxmox would reject. Every node parses the file, so every node must know them.
func unsupported(v *members.View, diffs []pve.DatacenterDiff) module.Refusals {
	var out module.Refusals
	for _, d := range diffs {
		if err := d.Incomplete(); err != nil {
			out = append(out, &module.Refusal{Gate: datacenterGate, Saw: err.Error(), Want: "all keys that Proxmox VE requires",
				Look: "man datacenter.cfg", Fix: "add the missing key to the task"})
		}
		if what, feature := d.Needs(); what != "" {
			out = append(out, v.Lacking(datacenterGate, what, feature, "omit the option until all nodes are upgraded")...)
		}
	}
	return out
}

// setDatacenter writes what differs now, and reads it again: what others changed since the plan stays.
func setDatacenter(ctx context.Context, t module.Target, host string, a datacenterArgs) error {
	differ := func() ([]pve.DatacenterDiff, error) {
		have, err := members.Read(ctx, t, host, pve.ReadDatacenter)
		if err != nil {
			return nil, err
		}
		return pve.MergeDatacenter(have, a.plain(), a.partsByName(), a.Remove), nil
	}
	diffs, err := differ()
	if err != nil || len(diffs) == 0 {
		return err
	}
	// An answer is lost if pveproxy restarts just then, as it does when a cluster is formed: the file tells the outcome.
	failed := members.Call(ctx, t, host, optionsCall(diffs), nil)
	if _, lost := errors.AsType[*transport.LostError](failed); failed != nil && !lost {
		return failed
	}
	if diffs, err = differ(); err != nil || len(diffs) == 0 {
		return err
	}
	if failed != nil {
		return failed
	}
	return fmt.Errorf("%s: the call succeeded, but %s of the datacenter is %q, wanted %q (check: cat /etc/pve/datacenter.cfg)", host, diffs[0].Option, secret.MaskURL(diffs[0].Have), secret.MaskURL(diffs[0].Want))
}

// optionsCall sets and removes options.
func optionsCall(diffs []pve.DatacenterDiff) api.Call {
	c := api.Call{Method: http.MethodPut, Path: "/cluster/options", Params: url.Values{}, Timeout: time.Minute}
	var gone []string
	for _, d := range diffs {
		switch {
		case d.Want == "":
			gone = append(gone, d.Option)
		case d.Option == "http_proxy": // it may hold a password
			c.Secrets = map[string][]secret.String{d.Option: {secret.New(d.Want)}}
		default:
			c.Params.Set(d.Option, d.Want)
		}
	}
	if len(gone) > 0 {
		c.Params.Set("delete", strings.Join(gone, ","))
	}
	return c
}

func (a *datacenterArgs) claim(t module.Target) {
	o := module.Claim(t, "/cluster/options", "datacenter options")
	parse := func(whole string) map[string]string { return config.ParseProperties(whole, "type") }
	o.SetAll(a.plain())
	for option, values := range a.partsByName() {
		for part, value := range values {
			o.Property(option, part, value, parse)
		}
	}
	for _, name := range a.Remove {
		if option, part, ofPart := strings.Cut(name, "."); ofPart {
			o.Property(option, part, "", parse)
		} else {
			o.Set(option, "")
		}
	}
}

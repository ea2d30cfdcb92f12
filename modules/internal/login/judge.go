package login

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/pxrun/pxrun/internal/pve/sshd"
	"github.com/pxrun/pxrun/internal/pve/sshkey"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// loss is a login that a change would take away.
type loss struct {
	of, why string
	// unsure says that an earlier task of the plan may remove the reason.
	unsure bool
	// effect replaces the usual words for the loss, and connection is the one that sshd refuses. Both may be empty.
	effect, connection string
}

func (l loss) what() string { return "after this change, " + cmp.Or(l.effect, losers[l.of]) }

var losers = map[string]string{
	OfPxrun:     "pxrun would be unable to log in",
	OfNodes:     "the other nodes would be unable to log in",
	ofMigration: "live migration to this node would fail",
}

const noJump = "pxrun would be unable to reach the hosts behind this jump host"

// settle refuses the losses that are sure and that the task does not allow, and warns of the others.
func (g *Guard) settle(gate string, losses []loss) error {
	var refused, told []loss
	for _, l := range losses {
		if slices.ContainsFunc(told, func(other loss) bool { return other.of == l.of && (l.unsure || !other.unsure) }) {
			continue
		}
		switch told = append(told, l); {
		case !g.keeps(l.of):
			g.t.Warn(g.host(), l.what()+" (allowed by allow_lost_logins): "+l.why)
		case l.unsure:
			g.t.Warn(g.host(), fmt.Sprintf("%s: %s. Unless an earlier task fixes the cause, this task will be refused", l.what(), l.why))
		default:
			refused = append(refused, l)
		}
	}
	if len(refused) == 0 {
		return nil
	}
	return g.refusal(gate, refused)
}

func (g *Guard) refusal(gate string, losses []loss) *module.Refusal {
	var saw []string
	names := slices.Clone(g.allowed)
	for _, l := range losses {
		saw, names = append(saw, l.what()+": "+l.why), append(names, l.of)
	}
	look, fix := "", ""
	switch losses[0].of {
	case ofMigration:
		fix = sshd.MigrationRemedy
	case unproved:
		fix = "check the rules yourself, because this task cannot revert the change"
	}
	if losses[0].connection != "" {
		look = "sshd -T -C " + losses[0].connection
	}
	return module.WithOverride(&module.Refusal{
		Host: g.host(), Gate: gate, Saw: strings.Join(saw, "\n"), Want: "logins that still work after the change",
		Look: look, Fix: fix,
	}, override(names))
}

func override(logins []string) permit.Permission { return permit.List("allow_lost_logins", logins...) }

// askScript has sshd check the configuration in the file $1, which may be standard input, and print its settings for each of the
// connections that follow.
//
//go:embed ask_sshd.sh
var askScript string

// ask returns sshd's settings for each login once edits are made, or else why sshd rejects its configuration. Without an sshd
// that answers it returns neither.
func (g *Guard) ask(ctx context.Context, logins []expected, edits []Edit) (settings []sshd.Settings, rejected string, err error) {
	c := transport.Command{Script: askScript, Argv: []string{sshd.Main}, Timeout: readLimit}
	var flat sshd.Flat
	if len(edits) > 0 {
		files, err := g.configuration(ctx, edits)
		if err != nil {
			return nil, "", fmt.Errorf("cannot read the sshd configuration: %w", err)
		}
		flat = sshd.Flatten(files)
		c.Argv, c.Stdin = []string{"/dev/stdin"}, []byte(flat.String())
	}
	for _, l := range logins {
		c.Argv = append(c.Argv, l.Spec())
	}
	out, err := g.run(ctx, c)
	if said, is := strings.CutPrefix(out, "rejected "); is && !strings.Contains(said, "privilege separation directory") {
		return nil, strings.Join(strings.Fields(flat.Place(strings.Split(said, "\n/dev/stdin: terminating")[0])), " "), err
	}
	settings = lists.Map(strings.Split("\n"+out, "\n@ ")[1:], sshd.ParseSettings)
	return settings, "", err
}

// bySSHD returns the logins that sshd would refuse once it has read its files, as edits leave them.
func (g *Guard) bySSHD(ctx context.Context, f *facts, edits []Edit, unsure bool) (losses []loss, err error) {
	if !f.root || f.custom {
		return nil, nil
	}
	settings, rejected, err := g.ask(ctx, f.logins, edits)
	if rejected != "" {
		losses = f.lose("sshd would reject its configuration: " + rejected)
		for i := range losses { // a missing host key may be on its way
			losses[i].unsure = !strings.Contains(rejected, " line ") && (unsure || len(edits) > 1)
		}
	}
	for i, s := range settings {
		l := f.logins[i]
		setting := s.Against(l.Login)
		if l.ByPassword = true; l.hasPassword && s.Against(l.Login) == "" {
			setting = ""
		}
		for _, to := range f.destinations(l) {
			if !f.socket {
				setting = cmp.Or(setting, s.AgainstAddress(to))
			}
		}
		if group := s.AgainstGroups(l.User); setting != "" || group != "" {
			losses = append(losses, loss{
				of: l.of, why: refuses(l, cmp.Or(setting, group)), unsure: unsure && setting == "", connection: l.Spec(),
			})
		} else if setting = s.AgainstJumps(l.Login); setting != "" {
			losses = append(losses, loss{of: l.of, effect: noJump, why: fmt.Sprintf("sshd would have %q", setting), connection: l.Spec()})
		}
	}
	if err != nil || len(losses) > 0 {
		return losses, err
	}
	return g.byKeys(ctx, f, settings, edits, unsure)
}

func refuses(l expected, setting string) string {
	return fmt.Sprintf("sshd would deny access to %s because of %q", l.Name, setting)
}

// byKeys returns the logins whose key is in none of the files that sshd reads, as edits leave them.
func (g *Guard) byKeys(ctx context.Context, f *facts, settings []sshd.Settings, edits []Edit, unsure bool) (losses []loss, err error) {
	var read []string // by the login before
	for i, s := range settings {
		l := f.logins[i]
		files := s.KeyFiles(l.User)
		names := slices.Concat(files, []string{l.key}, s["pubkeyacceptedalgorithms"])
		if l.key == "" || l.hasPassword || s.Uses("authorizedkeyscommand") || s.Uses("trustedusercakeys") || slices.Equal(names, read) {
			continue
		}
		texts, err := g.texts(ctx, edits, files...)
		if err != nil {
			return nil, fmt.Errorf("cannot read the keys of %s: %w", l.Name, err)
		}
		all := strings.Join(slices.Collect(maps.Values(texts)), "\n")
		if read = names; !slices.Contains(sshkey.Fingerprints(strings.Split(all, "\n")), l.key) && !strings.Contains(all, "cert-authority") {
			why := fmt.Sprintf("the key %s would not be in %s", l.key, cmp.Or(strings.Join(files, " or "), "a file that sshd reads"))
			losses = append(losses, loss{of: l.of, why: why, unsure: unsure})
		} else if kind := sshkey.TypeOf(all, l.key); s.AgainstKey(kind) != "" {
			losses = append(losses, loss{of: l.of, why: refuses(l, s.AgainstKey(kind)) + ": the key is " + kind})
		} else if len(l.Behind) > 0 && sshkey.ForbidsForwarding(all, l.key) {
			losses = append(losses, loss{of: l.of, effect: noJump, why: "the options of the key " + l.key + " would forbid forwarding"})
		}
	}
	return losses, nil
}

// byEditedKeys returns the logins whose key the last of some edits removes.
func (g *Guard) byEditedKeys(ctx context.Context, f *facts, edits []Edit, unsure bool) ([]loss, error) {
	earlier := edits[:len(edits)-1]
	settings, _, err := g.ask(ctx, f.logins, earlier)
	if err != nil {
		return nil, err
	}
	if settings == nil { // only root can ask
		settings = make([]sshd.Settings, len(f.logins))
	}
	after, err := g.byKeys(ctx, f, settings, edits, unsure)
	if err != nil || len(after) == 0 {
		return nil, err
	}
	before, err := g.byKeys(ctx, f, settings, earlier, unsure)
	return lists.Without(after, before...), err
}

// byInterfaces returns the logins whose address would be off the network after a reload of the files, as edits leave them.
// gateways are those of the files.
func (g *Guard) byInterfaces(ctx context.Context, f *facts, edits []Edit) (losses []loss, gateways []string, err error) {
	if f.linksUnread != nil {
		why := fmt.Sprintf("pxrun assumes this because the interfaces of %s cannot be read: %v", g.host(), f.linksUnread)
		return f.lose(why), nil, nil //nolint:nilerr // as a loss, it is refused with an override
	}
	texts, err := g.texts(ctx, edits, interfaces.Path, interfaces.Path+".d/*")
	if err != nil {
		return nil, nil, fmt.Errorf("cannot read %s: %w", interfaces.Path, err)
	}
	var files []*interfaces.File
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		file, err := interfaces.Parse(texts[name])
		if err != nil {
			return f.lose(fmt.Sprintf("pxrun assumes this because %s cannot be parsed: %v", name, err)), nil, nil
		}
		files = append(files, file)
	}
	config := interfaces.Read(files...)
	for _, l := range f.logins {
		for _, to := range f.destinations(l) {
			if drops := config.Drops(f.links, to.Addr()); drops != "" {
				losses = append(losses, loss{of: l.of, why: "when the network next starts, " + drops})
			}
		}
	}
	for _, i := range config {
		for _, gateway := range i.Gateways {
			gateways = append(gateways, gateway.String())
		}
	}
	return losses, gateways, nil
}

// byEditedInterfaces returns the logins that the last of some edits takes off the network.
func (g *Guard) byEditedInterfaces(ctx context.Context, f *facts, edits []Edit) ([]loss, error) {
	before, had, err := g.byInterfaces(ctx, f, edits[:len(edits)-1])
	if err != nil || f.linksUnread != nil {
		return before, err
	}
	after, has, err := g.byInterfaces(ctx, f, edits)
	for _, gateway := range had {
		if !slices.Contains(has, gateway) && !f.links.OnLink(f.logins[0].From) {
			after = append(after, loss{of: OfPxrun, why: "the connection may need the gateway " + gateway})
		}
	}
	return lists.Without(after, before...), err
}

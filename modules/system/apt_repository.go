package system

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed apt_repository.md
var aptRepositoryDoc string

type aptRepositoryArgs struct {
	Name          string          `hcl:"name" doc:"Name of the sources and key files." example:"\"docker\""`
	URIs          config.Repeated `hcl:"uris,optional" doc:"The URL of the repository. Required."`
	Suites        config.Repeated `hcl:"suites,optional" doc:"The suite (default: the host's release). The suite of a flat repository ends in a slash."`
	Components    config.Repeated `hcl:"components,optional" doc:"Components (default: main, or none if flat)."`
	Architectures config.Repeated `hcl:"architectures,optional" doc:"The architectures to fetch (default: the host's architectures)."`
	KeyURL        string          `hcl:"key_url,optional" doc:"URL of the signing key."`
	Fingerprint   string          `hcl:"fingerprint,optional" doc:"The fingerprint of the only key to accept from key_url."`
	Key           string          `hcl:"key,optional" doc:"The signing key, as ASCII-armored text."`
	KeyFile       schema.Path     `hcl:"key_file,optional" doc:"Local file with the signing key."`
	SignedBy      string          `hcl:"signed_by,optional" doc:"Absolute path of a keyring on the host."`
	Ensure        string          `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"The desired state. Removal keeps installed packages."`
}

// Traits implements traits.Declarer.
func (aptRepositoryArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Nodes, Rank: 6, Effects: forecast.Sources}
}

const (
	sourcesDir = "/etc/apt/sources.list.d/"
	// ownSource begins the file of a task. Fields that begin with X- mean nothing to apt.
	ownSource = "X-Managed-By: pxrun\n"
	keyBlock  = "PGP PUBLIC KEY BLOCK"
)

var (
	sourceName     = lazy.Compile(`^[A-Za-z0-9][\w.-]*$`)
	sourceURI      = lazy.Compile(`^[a-z+]+:/\S+$`)
	keyFingerprint = lazy.Compile(`^([0-9A-F]{40}|[0-9A-F]{64})?$`)
)

func wordsOf(r config.Repeated) []string { return strings.Fields(string(r)) }

func flat(suite string) bool { return strings.HasSuffix(suite, "/") }

// Validate checks what the tags can't say.
func (a aptRepositoryArgs) Validate() error {
	var errs problems
	uris, suites := wordsOf(a.URIs), wordsOf(a.Suites)
	errs.add(!sourceName.MatchString(a.Name), "name", "must contain only letters, digits and . _ -")
	errs.add(len(uris) == 0 && a.Ensure != "absent" || slices.ContainsFunc(uris, func(u string) bool { return !sourceURI.MatchString(u) }),
		"uris", `specify only the URL, such as "https://download.docker.com/linux/debian"`)
	errs.add(slices.ContainsFunc(suites, flat) && len(wordsOf(a.Components)) > 0, "components", "a flat repository has no components")
	errs.add(slices.ContainsFunc(suites, func(s string) bool { return flat(s) != flat(suites[0]) }), "suites",
		"suites that end in a slash cannot be mixed with other suites")
	errs.add(a.KeyURL != "" && !sourceURI.MatchString(a.KeyURL), "key_url", "must be a URL")
	errs.add(!keyFingerprint.MatchString(a.fingerprint()), "fingerprint", "write all 40 hexadecimal digits, as gpg --show-keys prints them")
	errs.add(a.Fingerprint != "" && a.KeyURL == "", "fingerprint", "requires key_url")
	errs.add(a.Key != "" && armored([]byte(a.Key)) == "", "key", "must be an armored public key. For a URL, use key_url")
	errs.add(a.SignedBy != "" && !plainPath(a.SignedBy), "signed_by", "must be an absolute path. For a URL, use key_url; for the key itself, use the \"key\" argument")
	if given := lists.Without([]string{a.KeyURL, a.Key, string(a.KeyFile), a.SignedBy}, ""); len(given) > 1 {
		errs = append(errs, errors.New("set only one of key_url, key, key_file and signed_by"))
	}
	return errors.Join(errs...)
}

func (a aptRepositoryArgs) fingerprint() string {
	return strings.TrimPrefix(strings.ToUpper(strings.Join(strings.Fields(a.Fingerprint), "")), "0X")
}

func (a aptRepositoryArgs) file() string    { return sourcesDir + a.Name + ".sources" }
func (a aptRepositoryArgs) keyring() string { return "/etc/apt/keyrings/" + a.Name + ".asc" }

// armored is a public key as apt reads it from a file NAME.asc; "" if it is none.
func armored(key []byte) string {
	// The first byte of a public key's packet, in the old formats and the new one (RFC 9580, 4.2).
	if len(key) > 0 && bytes.IndexByte([]byte{0x98, 0x99, 0x9a, 0xc6}, key[0]) >= 0 {
		return string(pem.EncodeToMemory(&pem.Block{Type: keyBlock, Headers: map[string]string{"Comment": "pxrun"}, Bytes: key}))
	}
	var text strings.Builder
	for line := range strings.Lines(string(key)) {
		if line = strings.TrimSpace(line); text.Len() > 0 || line == "-----BEGIN "+keyBlock+"-----" {
			text.WriteString(line + "\n")
		}
	}
	return text.String()
}

// stanza is the text of the source. Of a key from a URL it notes where that came from, and its digest once that is known.
func (a aptRepositoryArgs) stanza(codename, key string) string {
	text, suites := ownSource, cmp.Or(strings.Join(wordsOf(a.Suites), " "), codename)
	field := func(name string, values ...string) {
		if value := strings.Join(values, " "); value != "" {
			text += name + ": " + value + "\n"
		}
	}
	field("Types", "deb")
	field("URIs", wordsOf(a.URIs)...)
	field("Suites", suites)
	if !flat(suites) {
		field("Components", cmp.Or(strings.Join(wordsOf(a.Components), " "), "main"))
	}
	field("Architectures", wordsOf(a.Architectures)...)
	if field("Signed-By", a.SignedBy); a.KeyURL+key != "" {
		field("Signed-By", a.keyring())
	}
	field("X-Key-URL", a.KeyURL)
	field("X-Key-Fingerprint", a.fingerprint())
	if a.KeyURL != "" && key != "" {
		field("X-Key-SHA256", textContent([]byte(key), false).sum)
	}
	return text
}

// aptRepositoryModule can also list the repositories that its tasks have written, for import.
type aptRepositoryModule struct{ module.Module }

func newAptRepository() module.Module {
	return aptRepositoryModule{module.Define(module.Spec{
		Name: "apt_repository", Summary: "Add a third-party apt repository with its key", Doc: aptRepositoryDoc,
	}, module.Funcs[aptRepositoryArgs, struct{}]{
		Probes: func(t module.Target, a aptRepositoryArgs) []module.Probe { return probesOf(t, a.reads()...) },
		Plan:   planAptRepository,
	})}
}

func (a aptRepositoryArgs) reads() []transport.Command {
	return []transport.Command{repositoryProbe, textProbe(a.keyring()), {Script: "command -v gpg"}}
}

func planAptRepository(ctx context.Context, t module.Target, a aptRepositoryArgs) ([]module.Change, error) {
	if o := module.ClaimOnHost(t, "apt repository "+a.Name); o.Ensure(a.Ensure) {
		o.Arguments(a, "uris", "suites", "components", "architectures", "key_url", "fingerprint", "key", "key_file", "signed_by")
	}
	results, err := lookAll(ctx, t, a.reads())
	if err != nil {
		return nil, err
	}
	s, err := parseRepositories(results[0])
	stored, unread := parseText(a.keyring(), results[1])
	if err = cmp.Or(err, unread); err != nil {
		return nil, err
	}
	host, have := t.Host().Name, s.files[a.file()]
	c := module.Change{ID: host + a.file(), Host: host, Action: module.Update, Summary: "change the apt repository " + a.Name}
	c.Intent = forecast.Path{File: a.file()}
	if have == "" {
		c.Action, c.Summary = module.Create, "add the apt repository "+a.Name
		c.Impact.Access = []string{"*"} // its packages run as root
	} else {
		c.Before = shownSources(have)
	}
	if a.Ensure == "absent" {
		return a.removal(c, s, stored.exists), nil
	}
	key, err := a.givenKey()
	if err != nil {
		return nil, err
	}
	if a.KeyURL != "" && stored.text != "" && have == a.stanza(s.codename, stored.text) ||
		a.KeyURL == "" && have == a.stanza(s.codename, key) && (key == "" || key == stored.text) {
		a.reportUnfetched(t, s)
		return nil, nil
	}
	text := a.stanza(s.codename, key)
	if c.Predicted, err = a.judge(t, s, text); err != nil {
		return nil, err
	}
	if c.After = shownSources(text); key != "" && key != stored.text {
		c.After = shownSources(text) + "# a new key: " + digest(int64(len(key)), textContent([]byte(key), false).sum) + "\n"
	}
	c.Apply = func(ctx context.Context, t module.Target) error { return a.apply(ctx, t, s.codename, key) }
	install, err := planTool(ctx, t, "gpg", a.Fingerprint == "" || results[2].Exit == 0)
	return append(install, c), err
}

// givenKey is the key that the site itself has; "" if it has none.
func (a aptRepositoryArgs) givenKey() (string, error) {
	if a.KeyFile == "" {
		return armored([]byte(a.Key)), nil
	}
	content, err := os.ReadFile(string(a.KeyFile))
	if err == nil && armored(content) == "" {
		err = fmt.Errorf("%s is not a public OpenPGP key: export the key with gpg --export", a.KeyFile)
	}
	return armored(content), err
}

func (a aptRepositoryArgs) reportUnfetched(t module.Target, s repositoryState) {
	if slices.ContainsFunc(s.sources, func(e pve.Source) bool { return e.File == a.file() && !e.Fetched() }) {
		t.Output().Found(finding.Finding{
			Subject: "apt repository " + a.Name, Host: t.Host().Name, State: finding.Failing,
			Text: "apt has no package list for the repository " + a.Name, Fix: "run apt-get update, and check its output",
		})
	}
}

// judge refuses a repository that another file has too. coming says that an earlier task may change that file.
func (a aptRepositoryArgs) judge(t module.Target, s repositoryState, text string) (coming string, err error) {
	host, own := t.Host().Name, pve.SourceFiles{a.file(): text}.Sources()[0]
	if suite := own.WrongSuite(s.codename); suite != "" {
		t.Warn(host, fmt.Sprintf("the suite %s of %s is not %s: upgrades may refuse this repository", suite, own.Address(), s.codename))
	}
	for _, e := range s.sources {
		both := lists.Overlap(e.Suites, own.Suites)
		if !both || !e.Enabled || e.File == a.file() || !slices.ContainsFunc(own.URIs, e.At) || t.Situation().Comparing {
			continue
		}
		twice := len(e.Components) == 0 || lists.Overlap(e.Components, own.Components)
		if !twice && !strings.Contains(text, "Signed-By: "+a.keyring()) { // further components, perhaps under the same key
			continue
		}
		earlier := forecast.Of(t).On(host)
		changesIt := func(c forecast.Change) bool { return c.Path().File == e.File }
		if earlier.May(forecast.Opaque) || earlier.Some(changesIt) {
			coming = "an earlier task may change " + e.File
			continue
		}
		return "", &module.Refusal{
			Host: host, Gate: "add the apt repository " + a.Name, Saw: fmt.Sprintf("%s has %s with the same suite", e.File, e.Address()),
			Want: "only one entry for the repository, because apt fails if two entries have different keys", Look: "cat " + e.File,
			Fix: "remove that entry with an earlier task, such as a file task",
		}
	}
	return coming, nil
}

// removal takes the source away, and then its key unless another source names that.
func (a aptRepositoryArgs) removal(c module.Change, s repositoryState, hasKey bool) []module.Change {
	var paths []string
	if c.Action == module.Update {
		paths = append(paths, a.file())
	}
	if hasKey && !slices.ContainsFunc(sortedPaths(s.files), func(p string) bool { return p != a.file() && strings.Contains(s.files[p], a.keyring()) }) {
		paths = append(paths, a.keyring())
	}
	if len(paths) == 0 {
		return nil
	}
	c.Action, c.Summary = module.Delete, "remove "+strings.Join(paths, " and ")
	c.Apply = func(ctx context.Context, t module.Target) error {
		if err := mutate(ctx, t, append([]string{"rm", "-f"}, paths...)...); err != nil {
			return err
		}
		return refreshLists(ctx, t)
	}
	return []module.Change{c}
}

package notify

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/nicholas-fedor/shoutrrr/pkg/format"
	"github.com/nicholas-fedor/shoutrrr/pkg/router"
	"github.com/nicholas-fedor/shoutrrr/pkg/types"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// destination is a URL that has been read.
type destination struct {
	url   *url.URL
	limit limit
	send  sendFunc
}

// withoutAuthority matches a URL that has neither a host nor the two slashes: "teams:?host=…", "pagerduty:/KEY".
var withoutAuthority = lazy.Compile(`^([A-Za-z]+):(\?|/[^/])`)

// resolve reads a URL. Its error has the cause and the form to write, and no secret.
func resolve(text string) (destination, error) {
	text = strings.TrimSpace(input.Unmarked(text))
	text = withoutAuthority.ReplaceAllString(text, "$1://$2")
	scheme, _, _ := strings.Cut(strings.ToLower(text), "://")
	name, _, custom := strings.Cut(scheme, "+")
	s, known := services[name]
	switch {
	case scheme == "http" || scheme == "https":
		return destination{}, fmt.Errorf("%w: the scheme must be the name of a notification service, not %s. %s", errInvalidURL, scheme, formFor(text))
	case !known:
		return destination{}, fmt.Errorf("%w: it must start with a service's scheme, followed by ://. Supported schemes: %s",
			errInvalidURL, strings.Join(slices.Sorted(maps.Keys(services)), ", "))
	case name == "matrix": // an alias of a room begins with #
		text = strings.ReplaceAll(text, "#", "%23")
	}
	u, err := url.Parse(text)
	to := destination{url: u, limit: s.limit}
	switch {
	case err != nil: // it quotes the URL
		err = errors.New("it is malformed: check the port, and percent-encode spaces and / ? # % in a password")
	case custom && name != "generic" && name != "teams":
		err = fmt.Errorf("the scheme %s does not support a suffix", name)
	case custom && scheme != name+"+https" && scheme != name+"+http":
		err = fmt.Errorf("the scheme %s supports only the suffix +https or +http", name)
	case scheme == "teams":
		to.url = unwrapTeams(u)
		to.send, err = s.read(to.url)
	default:
		to.send, err = s.read(u)
	}
	if err != nil && s.form != "" {
		return to, fmt.Errorf("%w: %w. Write it as %s", errInvalidURL, err, s.form)
	} else if err != nil {
		return to, fmt.Errorf("%w: %w", errInvalidURL, err)
	}
	return to, nil
}

// unsupportedOptions are those that shoutrrr reads, and pxrun's own senders would ignore.
var unsupportedOptions = map[string][]string{
	"discord": {"mentions", "thread_name"}, "generic": {"skiptlsverify"}, "matrix": {"skiptlsverify"}, "mattermost": {"skiptlsverify"},
	"ntfy": {"markdown", "token"}, "pagerduty": {"title"}, "pushover": {"encryptionkey", "key", "timestamp"},
	"smtp": {"clientid", "clientsecret", "refreshtoken", "scopes", "tokenurl"}, "telegram": {"apiurl", "skiptlsverify"},
}

func (s service) read(u *url.URL) (send sendFunc, err error) {
	defer func() {
		if recover() != nil {
			err = errors.New("a part of the URL is empty or in the wrong position")
		}
	}()
	scheme, _, _ := strings.Cut(u.Scheme, "+")
	for key := range u.Query() {
		if slices.Contains(unsupportedOptions[scheme], strings.ToLower(key)) {
			return nil, fmt.Errorf("pxrun does not support the option %q", key)
		}
	}
	copied := *u
	copied.RawQuery = joinLists(u.RawQuery, s.recipients)
	if send, err = s.open(&copied); err != nil {
		if _, dropped := url.ParseQuery(copied.RawQuery); dropped != nil {
			err = fmt.Errorf("%w (an option is ignored if it contains ; or an unencoded %%: percent-encode these characters, and join options with &)", err)
		}
	}
	return send, err
}

// joinLists makes one list with commas of an option that is repeated, or has semicolons. shoutrrr would lose entries.
func joinLists(query string, names []string) string {
	var pairs, entries []string
	for pair := range strings.SplitSeq(query, "&") {
		if key, list, _ := strings.Cut(pair, "="); slices.Contains(names, strings.ToLower(key)) {
			entries = append(entries, strings.ReplaceAll(list, ";", ","))
		} else {
			pairs = append(pairs, pair)
		}
	}
	if len(entries) > 0 {
		pairs = append(pairs, names[0]+"="+strings.Join(entries, ","))
	}
	return strings.Join(pairs, "&")
}

// formFor says how to write an address that was copied from a browser or from a service's settings.
func formFor(address string) string {
	for _, name := range slices.Sorted(maps.Keys(services)) {
		s := services[name]
		if slices.ContainsFunc(s.marks, func(mark string) bool { return strings.Contains(address, mark) }) {
			return "Write it as " + s.form
		}
	}
	return "For a plain webhook, prefix the URL with generic+. For ntfy, write " + services["ntfy"].form + ". See docs/guides/notifications.md"
}

// initialize lets a service of shoutrrr read its URL. That of Matrix would also log in, and must not be given.
func initialize(s types.Service, u *url.URL) error {
	err := s.Initialize(u, nil)
	if err == nil {
		return nil
	}
	if field := reflect.ValueOf(s).Elem().FieldByName("Config"); field.IsValid() {
		if field.Kind() == reflect.Pointer && field.IsNil() { // Some services keep only a valid one.
			field = reflect.New(field.Type().Elem())
		}
		if config, ok := reflect.TypeAssert[types.ServiceConfig](field); ok {
			return explain(err, config, u)
		}
	}
	return rootCause(err, u)
}

var optionName = lazy.Compile(`^[A-Za-z_]{1,24}$`)

// explain names the option that shoutrrr has refused, or else gives its reason. Its own text quotes values.
func explain(err error, config types.ServiceConfig, u *url.URL) error {
	options, query := format.NewPropKeyResolver(config), u.Query()
	for _, key := range slices.Sorted(maps.Keys(query)) {
		if key == "extras" || key == "timeout" { // their services read these themselves
			continue
		}
		switch wrong := options.Set(key, query.Get(key)); {
		case wrong == nil:
		case !optionName.MatchString(key): // may be the rest of a password
			return errors.New("an option is malformed: percent-encode ? and & in a password or value")
		case errors.Is(wrong, format.ErrInvalidConfigKey):
			return fmt.Errorf("unknown option %q. Supported options: %s", key, strings.Join(lists.Without(options.QueryFields(), unsupportedOptions[u.Scheme]...), ", "))
		case errors.Is(wrong, format.ErrInvalidEnumValue), errors.Is(wrong, format.ErrInvalidBoolValue):
			_, values, _ := strings.Cut(wrong.Error(), "accepted values are ")
			return fmt.Errorf("the option %q has an invalid value: must be one of %s", key, strings.Trim(values, "[]"))
		default:
			return fmt.Errorf("the option %q has an invalid value", key)
		}
	}
	return rootCause(err, u)
}

func rootCause(err error, u *url.URL) error {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return errors.New(secretsOf(u).mask(err.Error()))
}

// library makes the service of shoutrrr for a URL, and lets it read that.
func library(u *url.URL) (types.Service, error) {
	s, err := new(router.ServiceRouter).NewService(u.Scheme)
	if err != nil {
		return nil, err
	}
	return s, initialize(s, u)
}

// secrets are the parts of a URL that may be a token, longest first.
type secrets []string

// minSecret keeps parts such as "v2" or "yes" from being masked in every word.
const minSecret = 6

func secretsOf(u *url.URL) secrets {
	parts := append(strings.Split(u.Path, "/"), u.User.Username())
	if slices.Contains([]string{"discord", "pushover", "pushbullet", "ifttt", "wecom", "notifiarr"}, u.Scheme) {
		parts = append(parts, u.Host)
	}
	for key, values := range u.Query() {
		if !slices.Contains([]string{"to", "toaddresses", "from", "fromaddress"}, strings.ToLower(key)) {
			parts = append(append(parts, values...), strings.Fields(values[0])...) // "Bearer TOKEN"
		}
	}
	password, _ := u.User.Password()
	parts = slices.DeleteFunc(append(parts, strings.Split(password, "-")...), func(p string) bool { return len(p) < minSecret })
	if password != "" {
		parts = append(parts, password)
	}
	for _, p := range slices.Clone(parts) {
		parts = append(parts, url.QueryEscape(p), url.PathEscape(p))
	}
	slices.SortFunc(parts, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	return parts
}

// webAddress is the address that a service makes of its URL: it holds the same token, in its path or behind it.
var webAddress = lazy.Compile(`https?://[^\s"]+`)

func (s secrets) mask(text string) string {
	for _, part := range s {
		text = strings.ReplaceAll(text, part, "***")
	}
	return webAddress.ReplaceAllString(text, "(url)")
}

// quote makes a server's words fit for an error.
func (s secrets) quote(text string) string {
	return strconv.Quote(characters.cut(oneLine(s.mask(text)), 200))
}

package ansible

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/zclconf/go-cty/cty"
)

// login is the content of an ssh block. Its passwords are names of secret blocks.
type login struct {
	user, identity, jump     string
	port                     int
	sudo                     bool
	password, becomePassword string
}

// settingPrefix starts the variables that configure Ansible itself.
const settingPrefix = "ansible_"

// settings hands out a host's ansible_* variables, and remembers which ones nobody asked for.
type settings struct {
	scope            scope
	defaults, unused variables
}

// raw gives the first of the names that is set. Ansible lets the ssh_ forms win, and any variable over ansible.cfg.
func (s *settings) raw(names ...string) (name string, value any) {
	for _, vars := range []variables{s.defaults, s.scope.vars} {
		for _, n := range slices.Backward(names) {
			if v := vars[settingPrefix+n]; v != nil {
				name, value = settingPrefix+n, v
			}
			delete(s.unused, settingPrefix+n)
		}
	}
	return name, value
}

func (s *settings) text(names ...string) (string, error) {
	name, value := s.raw(names...)
	if text, ok := value.(string); ok {
		value = homeFirst.ReplaceAllString(s.scope.follow(text), "~/")
		if !strings.HasPrefix(textOf(value), "~/") {
			value = text // with the names on the way, which may be those of secrets
		}
	}
	value, err := s.scope.resolve("", value)
	switch {
	case err != nil:
		return "", fmt.Errorf("%s is a template or a secret; replace it with a literal value for the import", name)
	case value == nil:
		return "", nil
	}
	return fmt.Sprint(value), nil
}

// connection reads where and how to log in. It fails if the machine is in doubt: a default could reach another one.
func (w *writer) connection(h *host, sc scope) (address string, l login, err error) {
	sc.secrets = nil // a user is no secret because a password is the same word
	s := &settings{scope: sc, defaults: w.inv.defaults, unused: maps.Clone(sc.vars)}
	s.raw("group_priority", "python_interpreter", "pipelining", "ssh_pipelining") // nothing is lost with these
	if address, l, err = w.destination(h, s); err != nil {
		return "", l, err
	}
	optional := func(names ...string) string {
		text, err := s.text(names...)
		if err != nil {
			w.noteHost(h, "a setting is not imported: %v", err)
		}
		return text
	}
	l.user = cmp.Or(optional("ssh_user", "user"), l.user)
	if l.identity = optional("ssh_private_key_file", "private_key_file"); filepath.IsLocal(l.identity) || strings.HasPrefix(l.identity, "../") {
		if l.identity[0] != '~' { // Ansible runs in the project's folder, and the site may lie elsewhere
			l.identity = filepath.Join(cmp.Or(w.inv.project, w.inv.folder), l.identity)
		}
	}
	_, password := s.raw("ssh_password", "ssh_pass", "password")
	l.password = w.secret("ssh_password", password, h, sc)

	become := isTrue(optional("become"))
	method, user := cmp.Or(optional("become_method"), "sudo"), cmp.Or(optional("become_user"), "root")
	_, password = s.raw("sudo_pass", "become_pass", "become_password")
	switch {
	case l.user == "" && become:
		w.noteHost(h, "the setting \"become\" is not imported, because no user is set: pxrun logs in as root, unless ~/.ssh/config sets another user")
	case l.user == "":
		w.noteHost(h, "no user is set: pxrun logs in as root, unless ~/.ssh/config sets another user")
	case !become && l.user != "root":
		w.noteHost(h, "the option \"become\" is not set in the inventory: if tasks need root, add \"become\" to the \"ssh\" block")
	case !become, l.user == user: // Ansible does not become the user that it is, and Proxmox VE comes without sudo
	case strings.HasSuffix(method, "sudo") && user == "root":
		l.sudo, l.becomePassword = true, w.secret("sudo_password", password, h, sc)
	default:
		w.noteHost(h, "the setting \"become\" with user %s and method %s is not imported: pxrun supports only root and sudo", user, method)
	}
	if password != nil && !l.sudo {
		w.noteHost(h, "the password for \"become\" is not imported")
	}
	for _, name := range slices.Sorted(maps.Keys(s.unused)) {
		if strings.HasPrefix(name, settingPrefix) {
			w.note("the setting %s is not imported", name)
		}
	}
	return address, l, nil
}

// destination reads the settings that decide which machine is reached.
func (w *writer) destination(h *host, s *settings) (address string, l login, err error) {
	kind, err := s.text("connection")
	if err != nil {
		return "", l, err
	}
	if !slices.Contains([]string{"", "ssh", "smart", "paramiko", "paramiko_ssh"}, strings.TrimPrefix(kind, "ansible.builtin.")) {
		return "", l, fmt.Errorf("its connection is %s, not SSH", kind)
	}
	if address, err = s.text("ssh_host", "host"); err != nil {
		return "", l, err
	}
	address = cmp.Or(address, h.name)
	if user, rest, ok := strings.Cut(address, "@"); ok && !strings.Contains(user, ":") {
		l.user, address = user, rest
	} else if ok {
		return "", l, errors.New("its address contains a password")
	}
	if address, err = input.Address(address); err != nil {
		return "", l, err
	}
	if err := w.sshOptions(h, s, &l); err != nil {
		return "", l, err
	}
	port, err := s.text("ssh_port", "port")
	if port != "" {
		l.port, err = parsePort(port)
	}
	return address, l, err
}

func parsePort(text string) (int, error) {
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port == 0 {
		return 0, fmt.Errorf("invalid port %q", text)
	}
	return int(port), nil
}

var (
	proxyJump = lazy.Compile(`(?:^|\s)(?:-J\s*|-o\s*["']?(?i:ProxyJump)[= ])["']?([^\s"']+)["']?`)
	// proxyByCommand matches the older way to write a jump host.
	proxyByCommand = lazy.Compile(`-o\s*["']?(?i:ProxyCommand)[= ]["']?ssh` +
		`(?: -q| -W %h:%p| -p ?(\d+))* (\w[\w.@-]*)(?: -q| -W %h:%p| -p ?(\d+))*["']`)
	portOption     = lazy.Compile(`(?:^|\s)(?:-p\s*|-o\s*(?i:Port)=)(\d+)(?:\s|$)`)
	needlessOption = lazy.Compile(`(?:^|\s)(?:-C\b|-o\s*(?i:Control(?:Master|Persist|Path))=\S+)`)
	routeOption    = lazy.Compile(`(?i:Proxy)|-J`)
)

// sshOptions takes the jump host and the port from the arguments of ssh, and notes the others.
func (w *writer) sshOptions(h *host, s *settings, l *login) (err error) {
	options := ""
	for _, name := range []string{"ssh_args", "ssh_common_args", "ssh_extra_args"} {
		text, err := s.text(name)
		if _, raw := s.raw(name); err != nil && routeOption.MatchString(s.scope.follow(textOf(raw))) {
			return err
		} else if err != nil {
			w.noteHost(h, "a setting is not imported: %v", err)
		}
		options += " " + text
	}
	options = proxyByCommand.ReplaceAllStringFunc(options, func(command string) string {
		m := proxyByCommand.FindStringSubmatch(command)
		return strings.TrimSuffix(" -J "+m[2]+":"+cmp.Or(m[1], m[3]), ":")
	})
	if m := proxyJump.FindStringSubmatch(options); m != nil && m[1] != "none" {
		l.jump = m[1]
	}
	options = needlessOption.ReplaceAllString(proxyJump.ReplaceAllString(options, ""), "")
	if routeOption.MatchString(options) {
		w.noteHost(h, "ProxyCommand is not imported: put it into ~/.ssh/config before you connect")
		return nil
	}
	if m := portOption.FindStringSubmatch(options); m != nil {
		l.port, err = parsePort(m[1])
	}
	if strings.TrimSpace(portOption.ReplaceAllString(options, "")) != "" {
		w.noteHost(h, "SSH options other than ProxyJump are not imported: put them into ~/.ssh/config")
	}
	return err
}

// secret declares a block for a password, and returns its name. Hosts with the same password share one.
func (w *writer) secret(kind string, password any, h *host, sc scope) string {
	if password == nil {
		return ""
	}
	key := kind + jinja.ReplaceAllStringFunc(fmt.Sprint(password), sc.follow)
	if strings.Contains(key, "inventory_hostname") { // a lookup that gives each host its own
		key += h.name
	}
	if w.secrets[key] == "" {
		name := w.unique(kind)
		w.secrets[key] = name
		w.note("set %s to the %s of %s; passwords are not copied", strings.ToUpper(name), strings.ReplaceAll(kind, "_", " "), h.name)
	}
	return w.secrets[key]
}

func (l login) write(parent *hclwrite.Body) {
	if l == (login{}) {
		return
	}
	b := appendBlock(parent, "ssh")
	if l.user != "" {
		b.SetAttributeValue("user", cty.StringVal(l.user))
	}
	if l.port != 0 {
		b.SetAttributeValue("port", cty.NumberIntVal(int64(l.port)))
	}
	if l.identity != "" {
		b.SetAttributeValue("identity_file", cty.StringVal(l.identity))
	}
	if l.jump != "" {
		b.SetAttributeRaw("jump", hclwrite.TokensForTuple(quoted(input.List(l.jump)...)))
	}
	if l.password != "" {
		b.SetAttributeRaw("password", referenceTo("secret", l.password))
	}
	if l.sudo {
		become := appendBlock(b, "become")
		become.SetAttributeValue("method", cty.StringVal("sudo"))
		if l.becomePassword != "" {
			become.SetAttributeRaw("password", referenceTo("secret", l.becomePassword))
		}
	}
}

// shared keeps the settings that other has too.
func (l login) shared(other login) login { return l.filter(other, true) }

// without drops the settings that other has too.
func (l login) without(other login) login { return l.filter(other, false) }

func (l login) filter(o login, equal bool) (kept login) {
	if (l.user == o.user) == equal {
		kept.user = l.user
	}
	if (l.port == o.port) == equal {
		kept.port = l.port
	}
	if (l.identity == o.identity) == equal {
		kept.identity = l.identity
	}
	if (l.jump == o.jump) == equal {
		kept.jump = l.jump
	}
	if (l.password == o.password) == equal {
		kept.password = l.password
	}
	if (l.sudo == o.sudo && l.becomePassword == o.becomePassword) == equal {
		kept.sudo, kept.becomePassword = l.sudo, l.becomePassword
	}
	return kept
}

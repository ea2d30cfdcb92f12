package notification

import (
	"errors"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

// The versions of pve-manager that require a new major version of proxmox-notify.
const (
	// expressionsSince brings 2.0, which also logs the matchers.
	expressionsSince = "9.2.26"
	// QueueSince brings 3.0, which has a queue, and takes only an identifier as the name of a template.
	QueueSince = "9.2.32"
)

const (
	shippedTemplates  = "/usr/share/pve-manager/templates/default"
	overrideTemplates = "/etc/pve/notification-templates/default"
	priorityInfo      = 6
)

// Message is a notification before its template is read.
type Message struct {
	Severity, Template string
	// Data is for the template, and Fields are for the matchers.
	Data, Fields map[string]string
}

var (
	identifier  = regexp.MustCompile(`^\w[\w.-]*$`)
	placeholder = regexp.MustCompile(`\{\{\s*([\w-]+)\s*\}\}`)
)

// Verify returns the exception with which the library refuses a message, before it sends or queues it.
func Verify(node *cluster.Node, m Message) error {
	if node.Release().Has("pve-manager", QueueSince) && !identifier.MatchString(m.Template) {
		return fmt.Errorf("failed to build notification: notification is invalid: template name '%s' does not match regex", m.Template)
	}
	return nil
}

// Send delivers a message to the targets of its matchers, and returns the log. Only the log shows that a target has failed.
// A delivered message is a journal entry under the target's name.
func Send(node *cluster.Node, view *vfs.View, m Message) (log []string, err error) {
	sections, err := readConfig(view)
	if err != nil {
		return nil, err
	}
	targets, log := route(node, sections, m)
	for _, name := range targets {
		switch target, found := find(sections, name); {
		case !found:
			log = append(log, fmt.Sprintf("ERROR: could not notify via target '%s', it does not exist", name))
		case isSet(target, "disable"):
			log = append(log, fmt.Sprintf("INFO: skipping disabled target '%s'", name))
		default:
			if err := deliver(node, view, target, m); err != nil {
				log = append(log, fmt.Sprintf("ERROR: could not notify via target `%s`: %v", name, err))
			} else {
				log = append(log, fmt.Sprintf("INFO: notified via target `%s`", name))
			}
		}
	}
	return log, nil
}

// route returns the targets of all matchers that match, each once.
func route(node *cluster.Node, sections []pvetool.Section, m Message) (targets, log []string) {
	var matched []string
	for _, s := range sections {
		switch {
		case s.Type != "matcher":
		case isSet(s, "disable"):
			log = append(log, fmt.Sprintf("INFO: skipping disabled matcher '%s'", s.ID))
		case matches(s, m):
			matched, targets = append(matched, s.ID), append(targets, s.List("target")...)
		}
	}
	slices.Sort(matched)
	slices.Sort(targets)
	targets = slices.Compact(targets)
	switch {
	case !node.Release().Has("pve-manager", expressionsSince):
	case len(matched) == 0:
		log = append(log, "INFO: notification was not matched by any matcher")
	default:
		log = append(log, fmt.Sprintf("INFO: notification matched the following matchers: %s. The following targets will be notified: %s",
			strings.Join(matched, ", "), strings.Join(targets, ", ")))
	}
	return targets, log
}

func deliver(node *cluster.Node, view *vfs.View, target pvetool.Section, m Message) error {
	subject, hasSubject := render(view, m, "subject.txt.hbs")
	body, hasBody := render(view, m, "body.txt.hbs") // The HTML part needs no template of its own.
	switch {
	case !hasSubject || !hasBody:
		return errors.New("could not render notification template: all template candidates are erroneous or missing")
	case (target.Type == "sendmail" || target.Type == "smtp") && !hasRecipient(view, target):
		return errors.New("no recipients provided for the mail, cannot send it.") // Proxmox's words
	case !answers(node, target):
		return errors.New("no answer")
	}
	node.Machine().Log(machine.Entry{Ident: target.ID, Priority: priorityInfo, Text: strings.ReplaceAll(subject, "\n", " ") + "\n" + body})
	return nil
}

// render fills in the first template that exists. Values are neither escaped nor rendered again.
func render(view *vfs.View, m Message, suffix string) (text string, found bool) {
	for _, folder := range []string{overrideTemplates, shippedTemplates} {
		file := m.Template + "-" + suffix
		if !path.IsAbs(file) { // Rust's Path::join lets an absolute name replace the folder.
			file = path.Join(folder, file)
		}
		if template, err := view.ReadFile(file); err == nil {
			return placeholder.ReplaceAllStringFunc(string(template), func(p string) string {
				return m.Data[placeholder.FindStringSubmatch(p)[1]]
			}), true
		}
	}
	return "", false
}

// answers is false for the reserved domain "invalid", and for a host of the lab that is down or that the node cannot reach.
func answers(node *cluster.Node, target pvetool.Section) bool {
	server, port := target.Values["server"]+target.Values["url"], target.Values["port"]
	if u, err := url.Parse(server); err == nil && u.Host != "" {
		server, port = u.Hostname(), u.Port()
	}
	number, err := strconv.Atoi(port)
	if err != nil {
		number = 443 // The lab's firewalls treat the default ports of all targets alike.
	}
	if m := node.World().Find(server); m != nil {
		return m.Up() && node.Machine().Connects(server, number)
	}
	return !strings.HasSuffix(server, ".invalid")
}

// hasRecipient leaves out the users without an email address.
func hasRecipient(view *vfs.View, target pvetool.Section) bool {
	const email = 6
	users, _ := view.ReadFile("/etc/pve/user.cfg") // The library takes an unreadable file for an empty one.
	for line := range strings.Lines(string(users)) {
		f := strings.Split(line, ":")
		if len(f) > email && f[0] == "user" && f[email] != "" && slices.Contains(target.List("mailto-user"), f[1]) {
			return true
		}
	}
	return target.Values["mailto"] != ""
}

// isSet reads a flag, which the file may have without a value.
func isSet(s pvetool.Section, flag string) bool {
	value, ok := s.Values[flag]
	return ok && value != "0" && value != "false"
}

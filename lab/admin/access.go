package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// access builds the routes that work on user.cfg, and pveum's subcommands for them (pve-access-control 9.1.1).
type access struct {
	node     *cluster.Node
	commands map[string]pvetool.Subcommand
}

// call is a request with the user.cfg that it works on.
type call struct {
	pvetool.Request
	config userConfig
	node   *cluster.Node
}

// get returns a parameter from the options or the path.
func (c call) get(name string) string {
	if value, ok := c.Options.Values[name]; ok {
		return value
	}
	return c.Path[name]
}

// call parses user.cfg for a route, without the users and ACL entries that the request leaves alone.
func (a access) call(r pvetool.Request, text, verb, route string) call {
	c := call{Request: r, node: a.node}
	one, more := c.get("userid"), splitList(c.get("users"))
	named := "" // is in each ACL entry that the call works on
	if route == "/access/acl" && verb != "get" {
		named = ":" + normalPath(c.get("path")) + ":"
	} else if strings.HasPrefix(route, "/access/users") {
		named = cmp.Or(one, "!")
	}
	c.config = parseUserConfig(text, func(kind, rest string) bool {
		switch kind {
		case "user":
			id, _, _ := strings.Cut(rest, ":")
			return verb == "get" && route == "/access/users" || id == "root@pam" || id == one || slices.Contains(more, id)
		case "acl": // those of tokens go with their token
			return (verb != "get" || named == "") && (strings.Contains(rest, named) || strings.Contains(rest, "!"))
		}
		return true
	})
	for _, pool := range c.config["pool"] {
		if !c.knowsPoolNetworks() { // an older node drops them when it writes the file
			delete(pool, "network")
		}
	}
	return c
}

// handler answers a call, or changes its config.
type handler func(call) (any, error)

// addAccessPaths adds the routes, and returns the subcommands.
func addAccessPaths(node *cluster.Node) map[string]pvetool.Subcommand {
	a := access{node, map[string]pvetool.Subcommand{}}
	a.addUsers()
	a.addGroups()
	a.addRoles()
	a.addTokens()
	a.addPools()
	a.addACL()
	return a.commands
}

// read adds a GET. An empty command adds none to pveum.
func (a access) read(command, path, columns string, known options, do handler) {
	a.command(command, pvetool.Subcommand{Verb: "get", Path: path, Columns: strings.Fields(columns)})
	a.node.API().Handle(pvetool.Route{Verb: "get", Path: path, Options: known,
		Do: func(_ context.Context, r pvetool.Request) (any, error) {
			text, err := readOptional(r, userFile)
			if err != nil {
				return nil, err
			}
			return do(a.call(r, text, "get", path))
		}})
}

// write adds a route that edits user.cfg under its lock. route is the verb, the path and the required options.
func (a access) write(command, route, action string, known options, do handler) {
	words := strings.Fields(route)
	c := pvetool.Subcommand{Verb: words[0], Path: words[1]}
	if len(words) > 2 {
		c.Argument = words[2]
	}
	a.command(command, c)
	a.node.API().Handle(pvetool.Route{Verb: c.Verb, Path: c.Path, Options: known, Required: words[2:],
		Do: func(ctx context.Context, r pvetool.Request) (answer any, err error) {
			err = a.node.Locked(ctx, r.Proc.View(), r.Proc.Stderr, "file-user_cfg", func() error {
				text, err := readOptional(r, userFile)
				if err != nil {
					return err
				}
				c := a.call(r, text, words[0], words[1])
				if answer, err = do(c); err != nil {
					return err
				}
				return cluster.ReplaceFile(r.Proc.View(), userFile, c.config.format(len(text)))
			})
			if _, invalid := err.(*pvetool.ParamError); err != nil && !invalid { //nolint:errorlint // it is not wrapped
				err = fmt.Errorf("%s failed: %w", action, err)
			}
			return answer, err
		}})
}

var pathName = regexp.MustCompile(`\{(\w+)\}`)

// command adds a subcommand, whose arguments are the variable parts of its path, if it has any.
func (a access) command(name string, c pvetool.Subcommand) {
	for _, part := range pathName.FindAllStringSubmatch(c.Path, -1) {
		c.Argument = strings.TrimSpace(c.Argument + " " + part[1])
	}
	if name != "" {
		a.commands[name] = c
	}
}

// matching is an option of a certain format.
func matching(pattern, problem string) pvetool.Option {
	re := regexp.MustCompile(`^(?:` + pattern + `)$`)
	return pvetool.Option{Check: func(value string) string {
		if re.MatchString(value) {
			return ""
		}
		return strings.ReplaceAll(problem, "%s", value)
	}}
}

func extended(base, more options) options {
	all := maps.Clone(base)
	maps.Copy(all, more)
	return all
}

func absent(kind, id string) error { return fmt.Errorf("%s '%s' does not exist", kind, id) }

// create adds the line of a user, group, role or pool.
func (c call) create(kind string, e entry) error {
	id := c.get(kind + "id")
	if c.config.find(kind, id) != nil {
		return fmt.Errorf("%s '%s' already exists", kind, id)
	}
	e[kind+"id"] = id
	c.config[kind] = append(c.config[kind], e)
	return nil
}

// existing is the line that a call names.
func (c call) existing(kind string) (entry, error) {
	id := c.get(kind + "id")
	switch e := c.config.find(kind, id); {
	case e != nil:
		return e, nil
	case kind == "user":
		return nil, fmt.Errorf("no such user ('%s')", id)
	}
	return nil, absent(kind, id)
}

// assignTexts stores the texts that are given. Perl takes "0" for none, and its parser drops outer blanks.
func (c call) assignTexts(e entry, names ...string) {
	for _, name := range names {
		if value, given := c.Options.Values[name]; given {
			if e[name] = strings.TrimSpace(pvetool.EncodeText(value)); e[name] == "0" {
				e[name] = ""
			}
		}
	}
}

// assign stores the other values that are given.
func (c call) assign(e entry, names ...string) {
	for _, name := range names {
		if value, given := c.Options.Values[name]; given {
			e[name] = value
		}
	}
}

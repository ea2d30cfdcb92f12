package admin

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

const shadowFile = "/etc/pve/priv/shadow.cfg"

var (
	userID = matching(`[^\s:/]+@[A-Za-z][A-Za-z0-9._-]+`, "invalid format - value '%s' does not look like a valid user name")
	email  = matching(`|[\w+~-]+(\.[\w+~-]+)*@[a-zA-Z0-9-]+(\.[a-zA-Z0-9-]+)*`,
		"invalid format - value does not look like a valid email address")
	userPassword = pvetool.Option{Check: func(value string) string {
		switch n := utf8.RuneCountInString(value); {
		case n < 8:
			return "value must be at least 8 characters long"
		case n > 64:
			return "value may only be 64 characters long"
		}
		return ""
	}}
)

func (a access) addUsers() {
	const one = "/access/users/{userid}"
	fields := options{
		"comment": {}, "email": email, "firstname": {}, "lastname": {}, "groups": {}, "keys": {}, "enable": flag, "expire": number,
	}
	a.read("user list", "/access/users",
		"userid comment email enable expire firstname groups keys lastname realm-type tfa-locked-until tokens totp-locked",
		options{"full": flag, "enabled": flag}, listUsers)
	a.read("", one, "", nil, getUser)
	a.write("user add", "create /access/users userid", "create user",
		extended(fields, options{"userid": userID, "password": userPassword}), addUser)
	a.write("user modify", "set "+one, "update user", extended(fields, options{"append": flag}), modifyUser)
	a.write("user delete", "delete "+one, "delete user", nil, deleteUser)
	a.write("", "set /access/password userid password", "change password",
		options{"userid": userID, "password": userPassword}, setPassword)
}

func userObject(e entry) pvetool.Object {
	return e.object("enable expire", "firstname lastname email comment keys")
}

func listUsers(c call) (any, error) {
	known, _, err := pvetool.ReadSections(c.Proc.View(), "/etc/pve/domains.cfg")
	known = append(known, pvetool.Section{Type: "pam", ID: "pam"}, pvetool.Section{Type: "pve", ID: "pve"})
	out, groups := []pvetool.Object{}, map[string][]string{}
	for _, group := range c.config["group"] {
		for _, user := range splitList(group["users"]) {
			groups[user] = append(groups[user], group["groupid"])
		}
	}
	for _, e := range c.config["user"] {
		if enabled, given := c.Options.Values["enabled"]; given && enabled != e["enable"] {
			continue
		}
		id, o := e["userid"], userObject(e)
		o["userid"] = id
		for _, realm := range known {
			if strings.HasSuffix(id, "@"+realm.ID) {
				o["realm-type"] = realm.Type
			}
		}
		if c.Options.Is("full") {
			o["groups"], o["tokens"] = strings.Join(groups[id], ","), c.config.tokensOf(id)
		}
		out = append(out, o)
	}
	return out, err
}

func getUser(c call) (any, error) {
	e, err := c.existing("user")
	if err != nil {
		return nil, err
	}
	o, tokens := userObject(e), pvetool.Object{}
	o["groups"], o["tokens"] = c.config.groupsOf(e["userid"]), nil
	for _, token := range c.config.tokensOf(e["userid"]) {
		tokens[fmt.Sprint(token["tokenid"])], o["tokens"] = token, tokens
		delete(token, "tokenid")
	}
	return o, nil
}

func addUser(c call) (any, error) {
	if err := c.create("user", entry{"enable": "1", "expire": "0"}); err != nil {
		return nil, err
	}
	if c.get("password") != "" {
		if _, err := setPassword(c); err != nil {
			return nil, err
		}
	}
	return modifyUser(c)
}

func modifyUser(c call) (any, error) {
	e, err := c.existing("user")
	if err != nil {
		return nil, err
	}
	c.assign(e, "enable", "expire", "email", "keys")
	c.assignTexts(e, "firstname", "lastname", "comment")
	groups, given := c.Options.Values["groups"]
	if !given {
		return nil, nil
	}
	if c.Options.Is("append") {
		groups += "," + strings.Join(c.config.groupsOf(e["userid"]), ",")
	}
	return nil, c.config.setGroups(e["userid"], splitList(groups))
}

// deleteUser also succeeds for a missing user, and leaves the secrets of its tokens in token.cfg.
func deleteUser(c call) (any, error) {
	id := c.get("userid")
	c.config.remove("user", "userid", id)
	c.config.remove("acl", "ugid", id)
	c.config["token"] = slices.DeleteFunc(c.config["token"], func(e entry) bool { return strings.HasPrefix(e["tokenid"], id+"!") })
	if name, own := strings.CutSuffix(id, "@pve"); own {
		if err := c.putLine(shadowFile, name+":", ""); err != nil {
			return nil, err
		}
	}
	return nil, c.config.setGroups(id, nil)
}

// setPassword drops the passwords of other realms than pve.
func setPassword(c call) (any, error) {
	e, err := c.existing("user")
	if name, own := strings.CutSuffix(e["userid"], "@pve"); own {
		err = c.putLine(shadowFile, name+":", machine.SHA256Crypt(c.get("password"), rand.Text()[:8])+":")
	}
	return nil, err
}

func (a access) addGroups() {
	const one = "/access/groups/{groupid}"
	id := matching(`[A-Za-z0-9._-]+`, "invalid format - group name '%s' contains invalid characters")
	modify := func(c call) (any, error) {
		e, err := c.existing("group")
		if err == nil {
			c.assignTexts(e, "comment")
		}
		return nil, err
	}
	a.read("group list", "/access/groups", "groupid comment users", nil, func(c call) (any, error) {
		out := []pvetool.Object{}
		for _, e := range c.config["group"] {
			o := e.object("", "groupid comment")
			o["users"] = e["users"]
			out = append(out, o)
		}
		return out, nil
	})
	a.read("", one, "", nil, func(c call) (any, error) {
		e, err := c.existing("group")
		o := e.object("", "comment")
		o["members"] = splitList(e["users"])
		return o, err
	})
	a.write("group add", "create /access/groups groupid", "create group", options{"groupid": id, "comment": {}},
		func(c call) (any, error) {
			e := entry{}
			c.assignTexts(e, "comment")
			return nil, c.create("group", e)
		})
	a.write("group modify", "set "+one, "update group", options{"comment": {}}, modify)
	a.write("group delete", "delete "+one, "delete group", nil, func(c call) (any, error) {
		_, err := c.existing("group")
		c.config.remove("group", "groupid", c.get("groupid"))
		c.config.remove("acl", "ugid", "@"+c.get("groupid"))
		return nil, err
	})
}

func (c userConfig) groupsOf(user string) []string {
	groups := []string{}
	for _, group := range c["group"] {
		if group.includes("users", user) {
			groups = append(groups, group["groupid"])
		}
	}
	return groups
}

func (c userConfig) setGroups(user string, groups []string) error {
	for _, id := range groups {
		if c.find("group", id) == nil {
			return fmt.Errorf("no such group '%s'", id)
		}
	}
	for _, group := range c["group"] {
		group.include("users", user, slices.Contains(groups, group["groupid"]))
	}
	return nil
}

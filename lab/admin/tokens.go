package admin

import (
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

const tokenFile = "/etc/pve/priv/token.cfg" //nolint:gosec // a path

var tokenName = matching(`[A-Za-z][A-Za-z0-9._-]+`, "value does not match the regex pattern")

func (a access) addTokens() {
	const all, one = "/access/users/{userid}/token", "/access/users/{userid}/token/{tokenid}"
	fields := options{"comment": {}, "expire": number, "privsep": flag}
	a.read("user token list", all, "tokenid comment expire privsep", nil, func(c call) (any, error) {
		_, err := c.existing("user")
		return append([]pvetool.Object{}, c.config.tokensOf(c.get("userid"))...), err
	})
	a.read("", one, "", nil, func(c call) (any, error) {
		e, err := c.token()
		return tokenObject(e), err
	})
	a.write("user token add", "create "+one, "generating token", fields, addToken)
	a.write("user token modify", "set "+one, "updating token info", extended(fields, options{"regenerate": flag}), modifyToken)
	for _, command := range []string{"user token remove", "user token delete"} {
		a.write(command, "delete "+one, "deleting token", nil, func(c call) (any, error) {
			e, err := c.token()
			if err != nil {
				return nil, err
			}
			c.config.remove("token", "tokenid", e["tokenid"])
			return nil, c.putLine(tokenFile, e["tokenid"]+" ", "")
		})
	}
}

func tokenObject(e entry) pvetool.Object { return e.object("expire privsep", "comment") }

func (c userConfig) tokensOf(user string) (tokens []pvetool.Object) {
	for _, e := range c["token"] {
		if name, own := strings.CutPrefix(e["tokenid"], user+"!"); own {
			o := tokenObject(e)
			o["tokenid"] = name
			tokens = append(tokens, o)
		}
	}
	return tokens
}

func (c call) token() (entry, error) {
	if e := c.config.find("token", c.get("userid")+"!"+c.get("tokenid")); e != nil {
		return e, nil
	}
	return nil, fmt.Errorf("no such token '%s' for user '%s'", c.get("tokenid"), c.get("userid"))
}

func addToken(c call) (any, error) {
	if problem := tokenName.Check(c.get("tokenid")); problem != "" {
		return nil, pvetool.Invalid("tokenid", problem)
	}
	if _, err := c.existing("user"); err != nil {
		return nil, err
	}
	if _, err := c.token(); err == nil {
		return nil, pvetool.Invalid("tokenid", "Token already exists.")
	}
	e := entry{"tokenid": c.get("userid") + "!" + c.get("tokenid"), "expire": "0", "privsep": "1"}
	c.assign(e, "expire", "privsep")
	c.assignTexts(e, "comment")
	c.config["token"] = append(c.config["token"], e)
	return c.newSecret(e, pvetool.Object{"info": tokenObject(e)})
}

func modifyToken(c call) (any, error) {
	e, err := c.token()
	if err != nil {
		return nil, err
	}
	c.assign(e, "expire", "privsep")
	c.assignTexts(e, "comment")
	if !c.Options.Is("regenerate") {
		return tokenObject(e), nil
	}
	for _, p := range c.node.Release().Packages {
		if p.Name == "libpve-access-control" && machine.CompareVersions(p.Version, "9.1.0") < 0 {
			return nil, pvetool.Invalid("regenerate", "property is not defined in schema")
		}
	}
	return c.newSecret(e, tokenObject(e))
}

func (c call) newSecret(e entry, answer pvetool.Object) (any, error) {
	b := make([]byte, 16)
	_, _ = rand.Read(b) // never fails
	value := fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
	answer["full-tokenid"], answer["value"] = e["tokenid"], value
	return answer, c.putLine(tokenFile, e["tokenid"]+" ", value)
}

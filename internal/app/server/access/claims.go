package access

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// RoleRule gives a role to the members of a group, or to the owner of a verified email address.
type RoleRule struct {
	role         Role
	group, email string
}

// ParseRoleRule reads ROLE=group:NAME or ROLE=email:ADDRESS.
func ParseRoleRule(text string) (RoleRule, error) {
	name, subject, _ := strings.Cut(text, "=")
	kind, value, _ := strings.Cut(subject, ":")
	role, err := ParseRole(name)
	switch {
	case kind == "group" && value != "":
		return RoleRule{role: role, group: value}, err
	case kind == "email" && strings.Index(value, "@") > 0 && !strings.Contains(value, "*"):
		return RoleRule{role: role, email: lowerASCII(value)}, err
	}
	return RoleRule{}, fmt.Errorf("invalid rule %q: use ROLE=group:NAME or ROLE=email:ADDRESS", text)
}

// claims are what a provider says about an account.
type claims map[string]any

// person returns the account with the highest role that a rule gives it, if any.
func (c claims) person(rules []RoleRule, groupsClaim string) Person {
	email := ""
	if verified := c["email_verified"]; verified == true || verified == "true" {
		email = lowerASCII(c.text("email"))
	}
	// People may choose their user name, so the prefix keeps it apart from verified addresses and holders of tokens.
	p := Person{Name: cmp.Or(email, "oidc:"+cmp.Or(c.text("preferred_username"), c.text("sub"))), Via: "oidc " + c.text("sub")}
	groups := c.groups(groupsClaim)
	for _, rule := range rules {
		if rule.email != "" && rule.email == email || rule.group != "" && slices.ContainsFunc(groups, rule.isGroup) {
			p.Role = max(p.Role, rule.role)
		}
	}
	return p
}

// groups reads a claim that is a name or a list of names. If no claim has the very name, dots lead into nested objects, as in
// Keycloak's realm_access.roles.
func (c claims) groups(name string) []any {
	value, found := c[name]
	if outer, inner, nested := strings.Cut(name, "."); !found && nested {
		object, _ := c[outer].(map[string]any)
		return claims(object).groups(inner)
	}
	if list, ok := value.([]any); ok {
		return list
	}
	return []any{value}
}

// isGroup also takes the group's full path, which Keycloak sends by default. A subgroup of the same name is another group.
func (r RoleRule) isGroup(claimed any) bool { return claimed == r.group || claimed == "/"+r.group }

func (c claims) text(name string) string {
	text, _ := c[name].(string)
	return text
}

// lowerASCII leaves other letters alone: Unicode would turn the Kelvin sign into the k of somebody else's address.
func lowerASCII(text string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r - 'A' + 'a'
		}
		return r
	}, text)
}

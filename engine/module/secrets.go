package module

import "github.com/pxrun/pxrun/internal/base/secret"

// SecretHolder is a Target that has the redactor of its run.
type SecretHolder interface{ Secrets() *secret.Redactor }

// SecretsOf is the redactor that must learn what a module makes of secrets; nil if there is none.
func SecretsOf(t Target) *secret.Redactor {
	if holder, ok := t.(SecretHolder); ok {
		return holder.Secrets()
	}
	return nil
}

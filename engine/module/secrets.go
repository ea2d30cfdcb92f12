package module

import "github.com/pxrun/pxrun/internal/base/secret"

// SecretHolder is a Target that has the redactor of its run.
type SecretHolder interface{ Secrets() *secret.Redactor }

// SecretsOf returns the run's redactor, or nil. A module must register with it any value that it derives from a
// secret.
func SecretsOf(t Target) *secret.Redactor {
	if holder, ok := t.(SecretHolder); ok {
		return holder.Secrets()
	}
	return nil
}

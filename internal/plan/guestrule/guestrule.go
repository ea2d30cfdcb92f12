// Package guestrule describes the guest policies that a site declares for single guest IDs. A guest policy says what
// happens to a guest when its node is drained, for example that the guest is shut down instead of migrated.
package guestrule

// Names are the policies that a guest can have.
var Names = []string{"auto", "migrate", "migrate_with_disks", "shutdown", "restart_container", "leave", "block"}

// Entry is a policy for one guest ID in a site.
type Entry struct {
	ID int
	// Stops says that the policy is shutdown or leave.
	Stops bool
	// Cluster is empty if the policy applies to several clusters, of which most will not have the guest.
	Cluster string
	// Place names the block that has the policy.
	Place string
}

package checks

// ForRollback returns a policy that also excuses the problems that a bad update may have caused. They must not stop the
// rollback of that update, which may repair them.
func (p Policy) ForRollback() Policy {
	return p.withRule(Excuse{Text: "the rollback may fix this problem"}, func(problem Problem) bool { return problem.Repairable })
}

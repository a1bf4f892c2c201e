// Package firedrill has the verb firedrill, which tests a temporary cluster under
// faults. Package drill injects the faults, and drill/report writes the report.
package firedrill

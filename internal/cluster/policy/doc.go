// Package policy holds the rules of the klamm.policy keys: four rules for all topics, and the
// protection of selected topics. They take the place of Kafka's CreateTopicPolicy and
// AlterConfigPolicy.
//
//	p := policy.New(policy.SettingsOf(img, static))
//	err := p.CheckDeletion("orders")
//
// Every check is a pure function, and its error is POLICY_VIOLATION. controller/decide calls them after
// Kafka's validation. A leader checks DeleteRecords, and admin lists the existing violations.
//
// A change is refused only if it creates a violation or makes one worse, so an existing topic can
// still be moved, throttled or corrected. Each topic config is judged alone, by its effective value.
// For a protected topic, a fixed list gives the config values that keep the most records, and a
// change must not move the topic's configs further from those values.
//
// Start reading at Policy.
package policy

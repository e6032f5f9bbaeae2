// Package quotas checks client quotas with real clients, with clients that ignore
// throttle_time_ms, and with kafka-configs.
package quotas

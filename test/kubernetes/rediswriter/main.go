// Rediswriter is the client beside the test of Redis in Kubernetes. It adds numbered jobs to a
// list, with the manual's options for go-redis. Its output is like that of writer.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	password := os.Getenv("password")
	c := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: "cache", SentinelAddrs: []string{"doozer-redis-sentinel:26379"},
		Password: password, SentinelPassword: password,
		MaxRetries: -1, ReadTimeout: 3 * time.Second,
	})
	for job := 0; ; job++ {
		if err := c.RPush(context.Background(), "jobs", job).Err(); err != nil {
			fmt.Println(time.Now().UnixMilli(), "failed", err)
		} else {
			fmt.Println(time.Now().UnixMilli(), "wrote", job)
		}
		time.Sleep(25 * time.Millisecond)
	}
}

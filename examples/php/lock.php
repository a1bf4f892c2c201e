<?php

/**
 * Calls $work($token, $renew) with a lock. Returns false if others hold it for $wait seconds.
 * $work must call $renew() at least every third of the TTL. It throws if the lock may be lost.
 */
function with_lock(array $nodes, string $name, callable $work, int $ttl = 60, int $wait = 0): bool
{
    $end = microtime(true) + $wait;
    $id = doozer($nodes, 'POST', 'sessions', ['ttl_ms' => $ttl * 1000])['session'];
    $renew = function () use ($nodes, $id): void {
        $sent = microtime(true);
        $lasts = doozer($nodes, 'PUT', "sessions/$id")['lasts_ms'] / 1000;
        if (microtime(true) - $sent > $lasts / 2) {
            throw new RuntimeException('the lock may be lost: its heartbeat took too long');
        }
    };
    try {
        do {
            $lock = doozer($nodes, 'PUT', "locks/$name", ['session' => $id, 'wait_ms' => $wait ? 1000 : 0]);
        } while (!$lock['held'] && (microtime(true) < $end || isset($lock['overdue'])));
        if ($lock['held']) {
            $renew();
            $work($lock['token'], $renew);
            $renew(); // reports a loss during the last step
        }
        return $lock['held'];
    } finally {
        try {
            doozer($nodes, 'DELETE', "sessions/$id");
        } catch (RuntimeException) {
            // The session expires after its TTL.
        }
    }
}

/** Sends a request to one node after the other, until one can serve it. */
function doozer(array $nodes, string $method, string $path, array $fields = []): array
{
    $context = stream_context_create(['http' => [
        'method' => $method, 'header' => 'Content-Type: application/json', 'timeout' => 5,
        'content' => $fields ? json_encode($fields) : '', 'ignore_errors' => true,
    ]]);
    foreach ($nodes as $node) {
        $response = json_decode((string) @file_get_contents("$node/v1/$path", false, $context), true);
        if (is_array($response) && !isset($response['code'])) {
            return $response;
        }
        if (($response['status'] ?? 503) < 429) {
            break; // every node would reject it
        }
    }
    throw new RuntimeException("$method $path: " . ($response['detail'] ?? 'no node responds'));
}

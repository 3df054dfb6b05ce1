<?php
// The cluster clients of phpredis and Predis. through_cluster.py has the usage.

// Debian's Predis is older than its PHP.
error_reporting(E_ALL & ~E_DEPRECATED);
[, $library, $mode, $host, $port] = $argv;
$tls = isset($argv[5]) ? ['cafile' => $argv[5]] : null;
$keys = array_map(fn (int $number): string => "key:$number", range(0, 299));
const INCREMENT = "return redis.call('incr', KEYS[1])";

function say(string $name, mixed $answer): void
{
    echo $name, ': ', is_string($answer) ? $answer : json_encode($answer), "\n";
}

function counted(array $keys): string
{
    return count($keys) . ' keys, ' . count(array_unique($keys)) . ' different';
}

if ($library === 'phpredis') {
    $store = new RedisCluster(null, ["$host:$port"], 0, 0, false, null, $tls);
} else {
    require 'Predis/autoload.php';
    $parameters = $tls ? ['scheme' => 'tls', 'ssl' => $tls] : [];
    $seed = ['host' => $host, 'port' => $port] + $parameters;
    $store = new Predis\Client([$seed], ['cluster' => 'redis', 'parameters' => $parameters]);
}

for ($number = 0; $mode === 'write'; $number++) {
    try {
        echo $store->set("$library:$number", 'v') ? "done $library:$number\n" : "error {$store->getLastError()}\n";
    } catch (Exception $error) {
        echo "error {$error->getMessage()}\n";
    }
    usleep(20_000);
}

[$scanned, $listed, $size] = [[], [], 0];
if ($library === 'phpredis') {
    array_map([$store, 'flushAll'], $store->_masters());
    $store->mset(array_combine($keys, $keys));
    foreach ($store->_masters() as $master) {
        $cursor = null;
        do {
            array_push($scanned, ...($store->scan($cursor, $master) ?: []));
        } while ($cursor);
        $size += $store->dbSize($master);
    }
    $listed = $store->keys('*');
    $store->setOption(RedisCluster::OPT_SLAVE_FAILOVER, RedisCluster::FAILOVER_DISTRIBUTE);
    say('transaction', $store->multi()->incr('{a}x')->incr('{a}y')->exec());
    $increment = fn (int $number): int => $store->eval(INCREMENT, ['count:' . $number % 10], 1);
} else {
    $masters = iterator_to_array($store);
    array_map(fn (Predis\Client $master) => $master->flushall(), $masters);
    array_map(fn (string $key) => $store->set($key, $key), $keys);
    foreach ($masters as $master) {
        array_push($scanned, ...new Predis\Collection\Iterator\Keyspace($master));
        array_push($listed, ...$master->keys('*'));
        $size += $master->dbsize();
    }
    $increment = fn (int $number): int => $store->eval(INCREMENT, 1, 'count:' . $number % 10);
}
say('scan', counted($scanned));
say('keys', counted($listed));
say('dbsize', $size);
say('values', counted(array_map([$store, 'get'], $keys)));
say('script', array_sum(array_map($increment, range(0, 29))));

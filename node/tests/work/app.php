<?php
// The app of the tests, as a command, under `php -S` or under PHP-FPM. The task's kind selects what it does.

declare(strict_types=1);

const IS_COMMAND = PHP_SAPI === 'cli';

function field(string $name): string
{
    return IS_COMMAND ? getenv("TASKSTORE_TASK_$name") : rawurldecode($_SERVER["HTTP_TASKSTORE_TASK_$name"] ?? '');
}

function fail(int $code, int $status, string $message): never
{
    if (IS_COMMAND) {
        fwrite(STDERR, $message);
        exit($code);
    }
    header('Retry-After: 3600', true, $status);
    exit($message);
}

if (!IS_COMMAND && $_SERVER['REQUEST_METHOD'] !== 'POST') {
    $secrets = isset($_SERVER['HTTP_X_SECRET']) || $_GET ? 'with' : 'without';
    file_put_contents('probes', "$_SERVER[REQUEST_METHOD] $secrets secrets\n", FILE_APPEND);
    fail(1, 403, '');
}
$payload = file_get_contents(IS_COMMAND ? 'php://stdin' : 'php://input');
$id = field('ID');
$dir = getcwd();
file_put_contents("$id.started", getmypid() . "\n", FILE_APPEND);
switch (field('KIND')) {
    case 'fail':
        fail(1, 500, $payload);
    case 'reject':
        fail(65, 422, $payload);
    case 'busy':
        fail(69, 503, $payload);
    case 'group':
        exit(field('GROUP'));
    case 'crash':
        if (field('ATTEMPT') === '1') {
            posix_kill(getmypid(), 9);
        }
        break;
    case 'shutdown':
        posix_kill(posix_getppid(), 15);
        sleep(60);
        break;
    case 'poison':
        posix_kill(getmypid(), 9);
        break;
    case 'slow':
        sleep(count(file("$id.started")) === 1 ? 60 : 3);
        break;
    case 'hang':
        register_shutdown_function(fn (): bool => touch("$dir/$id.ended"));
        while (!file_exists("$id.resume")) {
            // A server notices a closed connection only when it writes.
            echo ' ';
            flush();
            usleep(20_000);
        }
}
echo $payload;

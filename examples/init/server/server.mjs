import { createServer } from 'node:http';

// The load balancer reuses idle connections for 60 s, so the server must keep them open longer.
const server = createServer({ keepAliveTimeout: 75_000 }, (_request, response) => {
  response.end(`hello from slot ${process.env.SYNKTI_SLOT}\n`);
});
server.listen(process.env.PORT ?? 3000);

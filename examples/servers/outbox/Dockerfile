FROM node:26-slim
WORKDIR /app
COPY package.json app.js ./
RUN npm install
CMD ["node", "app.js"]
